using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace AspireRedis.Topology;

/// <summary>
/// A certificate authority for development and tests. The private key exists only in memory, so no certificate can be issued after the
/// process has ended. Not safe for concurrent use.
/// </summary>
internal sealed class CertificateAuthority : IDisposable
{
    // Certificates become valid a little in the past, so that machines with a slow clock accept them.
    private static readonly TimeSpan s_clockSkew = TimeSpan.FromMinutes(5);

    private readonly ECDsa _key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
    private readonly X509Certificate2 _certificate;

    /// <param name="name">The authority's common name.</param>
    /// <param name="validity">The authority's validity period.</param>
    public CertificateAuthority(string name, TimeSpan validity)
    {
        var request = new CertificateRequest($"CN={name}", _key, HashAlgorithmName.SHA256);
        var extensions = request.CertificateExtensions;
        extensions.Add(new X509BasicConstraintsExtension(true, true, 0, true));
        extensions.Add(new X509KeyUsageExtension(X509KeyUsageFlags.KeyCertSign, true));
        extensions.Add(new X509SubjectKeyIdentifierExtension(request.PublicKey, false));

        var now = DateTimeOffset.UtcNow;
        _certificate = request.CreateSelfSigned(now - s_clockSkew, now + validity);
    }

    /// <summary>
    /// Issues a certificate for servers and clients, and writes <c>redis.crt</c>, <c>redis.key</c> and <c>ca.crt</c>. Only
    /// the owner can read these files.
    /// </summary>
    /// <param name="directory">The directory for the files. The directory is created if necessary, and existing files are replaced.</param>
    /// <param name="hosts">The IP addresses and host names in the certificate.</param>
    /// <param name="notAfter">The time at which the certificate expires; null to expire together with the authority.</param>
    public RedisTls Write(string directory, IEnumerable<string> hosts, DateTimeOffset? notAfter = null)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        using var certificate = Issue(key, hosts, notAfter ?? _certificate.NotAfter);

        var files = FilesIn(directory);
        PrivateFiles.CreateDirectory(directory);
        PrivateFiles.Replace(files.CertificateFile, certificate.ExportCertificatePem());
        PrivateFiles.Replace(files.KeyFile, key.ExportPkcs8PrivateKeyPem());
        PrivateFiles.Replace(files.CaFile, _certificate.ExportCertificatePem());
        return files;
    }

    /// <summary>Returns the paths of the files that <see cref="Write"/> creates in a directory.</summary>
    public static RedisTls FilesIn(string directory)
    {
        directory = Path.GetFullPath(directory);
        return new RedisTls(
            Path.Combine(directory, "redis.crt"),
            Path.Combine(directory, "redis.key"),
            Path.Combine(directory, "ca.crt"));
    }

    public void Dispose()
    {
        _certificate.Dispose();
        _key.Dispose();
    }

    private static X509Extension AlternativeNames(IEnumerable<string> hosts)
    {
        var names = new SubjectAlternativeNameBuilder();
        foreach (var host in hosts.Distinct(StringComparer.OrdinalIgnoreCase))
        {
            if (IPAddress.TryParse(host, out var address))
            {
                names.AddIpAddress(address);
            }
            else
            {
                names.AddDnsName(host);
            }
        }

        return names.Build();
    }

    private X509Certificate2 Issue(ECDsa key, IEnumerable<string> hosts, DateTimeOffset notAfter)
    {
        // Nodes also act as clients: a replica connects to its primary, and the nodes of a cluster connect to each other.
        var serverAuthentication = new Oid("1.3.6.1.5.5.7.3.1");
        var clientAuthentication = new Oid("1.3.6.1.5.5.7.3.2");

        var request = new CertificateRequest("CN=redis", key, HashAlgorithmName.SHA256);
        var extensions = request.CertificateExtensions;
        extensions.Add(AlternativeNames(hosts));
        extensions.Add(new X509BasicConstraintsExtension(false, false, 0, true));
        extensions.Add(new X509KeyUsageExtension(X509KeyUsageFlags.DigitalSignature, true));
        extensions.Add(new X509EnhancedKeyUsageExtension([serverAuthentication, clientAuthentication], false));
        extensions.Add(X509AuthorityKeyIdentifierExtension.CreateFromCertificate(_certificate, true, false));

        var serialNumber = RandomNumberGenerator.GetBytes(16);
        return request.Create(_certificate, _certificate.NotBefore, notAfter, serialNumber);
    }
}
