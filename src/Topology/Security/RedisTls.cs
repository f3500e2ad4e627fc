using AspireRedis.Coordination.Connection;

namespace AspireRedis.Topology;

/// <summary>
/// The TLS settings of a deployment. The settings apply to all connections from clients, replicas, Sentinels and cluster nodes. The nodes
/// reject connections without TLS. Immutable.
/// </summary>
/// <param name="CertificateFile">
/// The PEM file with the certificate for all nodes. The certificate must be valid for every node's address, or for <see cref="HostName"/>.
/// The certificate must also allow client authentication, because a replica connects to its primary as a client.
/// </param>
/// <param name="KeyFile">
/// The PEM file with the private key. The account that runs <c>redis-server</c> must be able to read this file.
/// </param>
/// <param name="CaFile">The PEM file with the certificate authorities that nodes and clients trust.</param>
internal sealed record RedisTls(string CertificateFile, string KeyFile, string CaFile)
{
    /// <summary>
    /// Gets the host name that clients expect in every node's certificate (<c>sslHost</c> in a connection string). Null, the default,
    /// means the node's address.
    /// </summary>
    public string? HostName { get; init; }

    /// <summary>
    /// Gets a value indicating whether clients also need a certificate (<c>tls-auth-clients</c>). If so, connection strings contain
    /// <see cref="CertificateFile"/> and <see cref="KeyFile"/>. Default false.
    /// </summary>
    public bool RequiresClientCertificate { get; init; }

    /// <summary>
    /// Gets a value indicating whether the client machines already trust the certificate authority. If so, connection strings do not
    /// contain <see cref="CaFile"/>. Default false.
    /// </summary>
    public bool IsTrustedAlready { get; init; }

    /// <summary>
    /// Gets the directory on the nodes with <c>redis.crt</c>, <c>redis.key</c> and <c>ca.crt</c>; null if the nodes use the same paths as
    /// this process.
    /// </summary>
    public string? DirectoryOnNodes { get; init; }

    /// <summary>Gets the settings as a suffix for a connection string, with a leading comma.</summary>
    public string Suffix
    {
        get
        {
            var suffix = ",ssl=true";
            if (!IsTrustedAlready)
            {
                suffix += $",sslCaFile={CaFile}";
            }

            if (HostName is not null)
            {
                suffix += $",sslHost={HostName}";
            }

            if (RequiresClientCertificate)
            {
                suffix += $",sslCertificateFile={CertificateFile},sslKeyFile={KeyFile}";
            }

            return suffix;
        }
    }

    /// <summary>Gets the files that a client needs.</summary>
    public TlsFiles Client => RequiresClientCertificate ? new(CaFile, CertificateFile, KeyFile) : new(CaFile);

    /// <summary>Gets the paths of the files on the nodes.</summary>
    public RedisTls OnNodes => DirectoryOnNodes is { } directory
        ? new($"{directory}/redis.crt", $"{directory}/redis.key", $"{directory}/ca.crt")
        : new(Path.GetFullPath(CertificateFile), Path.GetFullPath(KeyFile), Path.GetFullPath(CaFile));

    /// <param name="option">The name of the option with this value, for the exception.</param>
    /// <exception cref="ArgumentException">One of the paths or the host name cannot be part of a connection string.</exception>
    public void Validate(string option)
    {
        foreach (var value in new[] { CertificateFile, KeyFile, CaFile, HostName ?? "-" })
        {
            if (string.IsNullOrWhiteSpace(value) || value.Any(c => c == ',' || char.IsControl(c)))
            {
                throw new ArgumentException(
                    $"{option} contains '{value}'. Paths and host names must not be empty or contain commas.", option);
            }
        }
    }
}
