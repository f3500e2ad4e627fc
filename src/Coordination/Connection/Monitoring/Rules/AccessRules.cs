namespace AspireRedis.Coordination;

/// <summary>Rules about passwords, TLS and permissions.</summary>
internal static class AccessRules
{
    public static IReadOnlyList<ServerRule> All { get; } =
    [
        new(
            "no-password",
            "Anyone on the network can read and delete all data. "
            + "Set masterauth on all servers, and then requirepass on all nodes.",
            Nodes(node => node.LacksPassword, _ => "accepts network connections without a password")),
        new(
            "no-tls",
            "Anyone on the network path can read passwords and data. Enable TLS; see docs/guides/security.md.",
            Nodes(node => node.LacksTls, _ => "uses network connections without TLS")),
        new(
            "unrestricted-service",
            "A faulty or hijacked service can delete all data. "
            + "Create a user for each service; see docs/guides/security.md.",
            Nodes(
                node => node.UnrestrictedServices.Count > 0,
                node => $"grants all permissions to {string.Join("; ", node.UnrestrictedServices)}")),
    ];

    private static ProblemSearch Nodes(Func<NodeAccess, bool> isWrong, Func<NodeAccess, string> describe)
        => facts => facts.Access.Where(isWrong).Select(node => new ServerProblem(node.Node, describe(node)));
}
