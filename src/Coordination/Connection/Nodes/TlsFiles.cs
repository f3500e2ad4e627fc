using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// A client's certificate files, in PEM format. They are read for each connection, so a replaced file takes effect with
/// the next one. Immutable and safe for concurrent use.
/// </summary>
/// <param name="Ca">
/// The file with the certificate authorities to trust instead of the machine's; null to trust the machine's.
/// </param>
/// <param name="Certificate">
/// The file with the client's certificate and then its chain, for servers that require one; null for none.
/// </param>
/// <param name="Key">The file with the private key; null if the certificate file contains the key too.</param>
internal sealed record TlsFiles(string? Ca, string? Certificate = null, string? Key = null)
{
    /// <summary>
    /// Returns the TLS settings for a connection to a server whose certificate must name <paramref name="host"/>.
    /// </summary>
    /// <exception cref="AuthenticationException">A file cannot be read. The message names the file.</exception>
    public SslClientAuthenticationOptions OptionsFor(string host)
    {
        // Without a CertificateChainPolicy, the client trusts the machine's certificate authorities.
        var options = new SslClientAuthenticationOptions { TargetHost = host };
        if (Ca is not null)
        {
            options.CertificateChainPolicy = new X509ChainPolicy
            {
                TrustMode = X509ChainTrustMode.CustomRootTrust,
                // Private certificate authorities rarely publish revocation lists.
                RevocationMode = X509RevocationMode.NoCheck,
            };
            options.CertificateChainPolicy.CustomTrustStore.AddRange(Read(Ca, ReadAll));
        }

        if (Certificate is not null)
        {
            options.ClientCertificateContext = Read(Certificate, path =>
                SslStreamCertificateContext.Create(ReadCertificate(path), ReadAll(path), offline: true));
        }

        return options;
    }

    private static X509Certificate2Collection ReadAll(string path)
    {
        var certificates = new X509Certificate2Collection();
        certificates.ImportFromPemFile(path);
        return certificates.Count > 0 ? certificates : throw new CryptographicException("it contains no certificate");
    }

    private X509Certificate2 ReadCertificate(string path)
    {
        var certificate = X509Certificate2.CreateFromPemFile(path, Key);

        // Windows cannot use a private key that exists only in memory. Reloading the certificate stores the key.
        if (!OperatingSystem.IsWindows())
        {
            return certificate;
        }

        return X509CertificateLoader.LoadPkcs12(certificate.Export(X509ContentType.Pfx), password: null);
    }

    private static T Read<T>(string path, Func<string, T> read)
    {
        try
        {
            return read(path);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or CryptographicException)
        {
            throw new AuthenticationException($"The certificate file {path} cannot be used: {e.Message}", e);
        }
    }
}
