using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Explains why a TLS handshake failed and how to fix it. The original exceptions use protocol terms that few users
/// know.
/// </summary>
internal static class TlsFailure
{
    private const string Untrusted =
        "the server's certificate is from an authority that is not trusted; set sslCaFile to the certificate file of "
        + "a trusted authority";

    // Only the exception's message contains the cause. Each entry maps a part of such a message to an explanation.
    private static readonly (string Word, string Cause)[] s_causes =
    [
        ("RemoteCertificateNameMismatch",
            "the server's certificate is for another name or address; set sslHost to the expected name"),
        ("NotTimeValid", "the server's certificate has expired or is not valid yet"),
        ("UntrustedRoot", Untrusted),
        ("PartialChain", Untrusted),
        ("certificate required", "the server requires a client certificate; set sslCertificateFile and sslKeyFile"),
        ("unexpected EOF", "the server ended the TLS handshake; it may use plain text on this port"),
        ("corrupted frame", "the server's answer is not a TLS handshake; it may use plain text on this port"),
    ];

    /// <summary>
    /// Accepts a valid certificate. If the certificate is invalid, throws an exception that lists the errors.
    /// </summary>
    /// <remarks>
    /// While the options have this callback, StackExchange.Redis does not trust the additional authority in
    /// <c>SERedis_IssuerCertPath</c>.
    /// </remarks>
    /// <exception cref="AuthenticationException">The certificate is invalid.</exception>
    public static bool Verify(object sender, X509Certificate? certificate, X509Chain? chain, SslPolicyErrors errors)
    {
        if (errors == SslPolicyErrors.None)
        {
            return true;
        }

        var statuses = chain?.ChainStatus.Select(status => status.Status) ?? [];
        throw new AuthenticationException($"{errors} {string.Join(' ', statuses)}".TrimEnd());
    }

    /// <summary>Returns an explanation of a TLS error; null if the exception has another cause.</summary>
    /// <param name="exception">The exception from a connection that failed before its first use.</param>
    public static string? Explain(Exception? exception)
    {
        string? message = null;
        for (var e = exception; e is not null; e = e.InnerException)
        {
            // With TLS 1.3, the server rejects the client's certificate only after the handshake. Only an OpenSSL
            // exception then contains the reason.
            if (e is not (AuthenticationException or IOException or CryptographicException))
            {
                continue;
            }

            foreach (var (word, cause) in s_causes)
            {
                if (e.Message.Contains(word, StringComparison.Ordinal))
                {
                    return $"{cause} ({e.Message})";
                }
            }

            // The handshake wraps the exception of the certificate's check, so the innermost one has the reason.
            if (e is AuthenticationException)
            {
                message = e.Message;
            }
        }

        return message;
    }
}
