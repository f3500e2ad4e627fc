using AspireRedis.Tool.Doctor.Reading;

namespace AspireRedis.Tool.Doctor.Rules;

/// <summary>Rules about passwords, TLS and permissions.</summary>
internal static class AccessRules
{
    public static IReadOnlyList<Rule> All { get; } =
    [
        new(
            "no-password",
            Severity.Error,
            "Anyone on the network can read and delete all data, and run programs on the machine.",
            "CONFIG SET masterauth PASSWORD on all servers, then requirepass; "
            + "for Sentinels, requirepass in sentinel.conf",
            FindOpenNodes),
        new(
            "no-tls",
            Severity.Warning,
            "Anyone on the network path can read and change passwords and customer data.",
            "tls-port, tls-cert-file, tls-key-file, tls-ca-cert-file and tls-replication yes in redis.conf; "
            + "ssl=true in the connection string",
            Rule.Servers(s => !s.IsLocal && !s.IsEncrypted, _ => "it uses network connections without TLS")),
        new(
            "unrestricted-service",
            Severity.Warning,
            "A bug in this service, or an attacker who controls it, can delete all data and change settings.",
            "create a user for each service with the permissions in docs/guides/security.md",
            Rule.EachServer(server => server.UnrestrictedServices)),
        new(
            "missing-permission",
            Severity.Warning,
            "A service needs this permission.",
            "ACL SETUSER USER RULE on all servers (docs/guides/security.md), then ACL LOG RESET",
            Rule.EachServer(server => server.MissingPermissions)),
    ];

    private static IEnumerable<Fault> FindOpenNodes(Deployment deployment)
    {
        var servers = deployment.Servers.Where(s => s.IsOpen && !s.ListensToLoopbackOnly).Select(s => s.Address);
        var sentinels = deployment.Sentinels.Where(s => s.IsOpen && !s.IsLocal).Select(s => s.Address);
        return servers
            .Concat(sentinels)
            .Select(address => new Fault(address, "it accepts network connections without a password"));
    }
}
