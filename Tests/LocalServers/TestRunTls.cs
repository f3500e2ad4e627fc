using AspireRedis.Topology;

namespace AspireRedis.LocalServers;

/// <summary>
/// Provides TLS certificates for a test run, all issued by one certificate authority (CA). If <c>REDIS_TLS=1</c> is set, all local servers,
/// Sentinels and cluster nodes use TLS, and the test process and its children trust the CA. Safe for concurrent use.
/// </summary>
public static class TestRunTls
{
    private const string Variable = "REDIS_TLS";

    /// <summary>
    /// The environment variable with the path of a CA certificate that StackExchange.Redis trusts in addition to those installed on the
    /// machine.
    /// </summary>
    public const string IssuerVariable = "SERedis_IssuerCertPath";

    private static readonly Lazy<CertificateAuthority> s_authority = new(() => new("AspireRedis test run", TimeSpan.FromDays(1)));
    private static readonly Lazy<RedisTls> s_certificates = new(Write);
    private static readonly Lazy<RedisTls?> s_everywhere = new(FindEverywhere);

    /// <summary>Gets certificates for local servers. Connection strings must specify the CA file.</summary>
    internal static RedisTls Certificates => s_certificates.Value;

    /// <summary>
    /// Gets certificates whose CA the test process and its children already trust. Connection strings need only <c>ssl=true</c>.
    /// </summary>
    internal static RedisTls TrustedCertificates
    {
        get
        {
            Environment.SetEnvironmentVariable(IssuerVariable, Certificates.CaFile);
            return Certificates with { IsTrustedAlready = true };
        }
    }

    /// <summary>Gets the CA for tests that issue invalid certificates.</summary>
    internal static CertificateAuthority Authority => s_authority.Value;

    /// <summary>Returns the topology with TLS if <c>REDIS_TLS=1</c> is set and the topology does not configure TLS itself.</summary>
    internal static RedisTopology Applied(RedisTopology topology)
        => s_everywhere.Value is not { } tls || topology.Options.Tls is not null ? topology
            : new RedisTopology(topology.Options with { Tls = tls }, (name, _) => topology.Nodes.First(n => n.Name == name).Address);

    /// <inheritdoc cref="Applied(RedisTopology)"/>
    internal static RedisClusterTopology Applied(RedisClusterTopology cluster)
        => s_everywhere.Value is not { } tls || cluster.Options.Tls is not null ? cluster
            : new RedisClusterTopology(cluster.Options with { Tls = tls }, (name, _) => cluster.Nodes.First(n => n.Name == name).Address,
                name => cluster.BusPortOf(cluster.Nodes.First(n => n.Name == name)));

    private static RedisTls Write()
    {
        var directory = Directory.CreateTempSubdirectory("aspire-redis-tls-").FullName;
        AppDomain.CurrentDomain.ProcessExit += (_, _) => Directory.Delete(directory, recursive: true);
        // 192.0.2.1 is a reserved, unreachable address. Tests use it for clients that map addresses.
        return Authority.Write(directory, ["127.0.0.1", "localhost", "192.0.2.1"]);
    }

    private static RedisTls? FindEverywhere()
    {
        var setting = Environment.GetEnvironmentVariable(Variable);
        if (string.IsNullOrEmpty(setting))
        {
            return null;
        }
        if (Directory.Exists(setting))
        {
            // A parent process has already created the certificates.
            return CertificateAuthority.FilesIn(setting) with { IsTrustedAlready = true };
        }
        Environment.SetEnvironmentVariable(Variable, Path.GetDirectoryName(Certificates.CaFile));
        return TrustedCertificates;
    }
}
