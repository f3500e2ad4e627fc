using System.Net;
using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Connection;

/// <summary>
/// Creates the TLS settings for connections to nodes. A node's certificate must name the node's own address, even if
/// the client connects to a different one.
/// </summary>
internal static class NodeTls
{
    // StackExchange.Redis reads this environment variable. It contains the path to the certificate of an additional
    // trusted authority.
    private const string IssuerVariable = "SERedis_IssuerCertPath";

    /// <summary>
    /// Returns the timeout for connecting, based on the command timeout <paramref name="bound"/>. With TLS, it is twice
    /// as long, because the handshake needs two more round trips.
    /// </summary>
    public static TimeSpan ConnectTimeout(ConfigurationOptions options, TimeSpan bound)
        => options.Ssl ? 2 * bound : bound;

    /// <summary>
    /// Returns the configured <c>sslHost</c>; null if there is none. In contrast, <c>options.SslHost</c> returns an
    /// endpoint's host if none is configured.
    /// </summary>
    public static string? ConfiguredHost(ConfigurationOptions options)
    {
        var withoutEndPoints = options.Clone();
        withoutEndPoints.EndPoints.Clear();
        return withoutEndPoints.SslHost;
    }

    /// <summary>
    /// Returns the TLS settings for a connection to a node whose certificate must name <paramref name="host"/>.
    /// </summary>
    public static SslClientAuthenticationOptions OptionsFor(ConfigurationOptions options, string host)
    {
        if (options.SslClientAuthenticationOptions?.Invoke(host) is { } given)
        {
            return given;
        }

        var issuer = Environment.GetEnvironmentVariable(IssuerVariable);
        var own = new TlsFiles(string.IsNullOrEmpty(issuer) ? null : issuer).OptionsFor(host);
        own.EnabledSslProtocols = options.SslProtocols ?? SslProtocols.None;
        own.CertificateRevocationCheckMode =
            options.CheckCertificateRevocation ? X509RevocationMode.Online : X509RevocationMode.NoCheck;
        return own;
    }

    /// <summary>
    /// Returns a callback that creates the TLS settings for each connection to the current primary. The primary's
    /// certificate must name its own address.
    /// </summary>
    /// <param name="options">The connection options, before their endpoints are replaced.</param>
    /// <param name="node">A function that returns the current primary; null if it is not known.</param>
    /// <returns>
    /// The callback. Without TLS, or if <c>sslHost</c> is configured, this is the options' own callback, which can be
    /// null.
    /// </returns>
    public static Func<string, SslClientAuthenticationOptions>? Following(
        ConfigurationOptions options,
        Func<EndPoint?> node)
    {
        if (!options.Ssl || ConfiguredHost(options) is not null)
        {
            return options.SslClientAuthenticationOptions;
        }

        var given = options.Clone();
        return name => OptionsFor(given, node() is { } known ? HostOf(known) : name);
    }

    /// <summary>
    /// Sets <c>sslHost</c> to the name in the connection string if a cluster's certificate is valid for this name, but
    /// not for the address that the node announces. Some managed services announce IP addresses, and use one
    /// certificate for all nodes.
    /// </summary>
    public static async Task UseSeedNameIfNeededAsync(ConfigurationOptions options, CancellationToken cancellationToken)
    {
        if (options is not { Ssl: true, EndPoints: [DnsEndPoint seed, ..] } || ConfiguredHost(options) is not null)
        {
            return;
        }

        var link = new NodeLink(seed, reachedAt: null, options, TimeSpan.FromMilliseconds(options.AsyncTimeout));
        await using var linkScope = link.ConfigureAwait(false);
        var replies = await link.TryAsync(cancellationToken, ["CLUSTER", "NODES"]).ConfigureAwait(false);
        if (replies is not [string nodes])
        {
            return;
        }

        var announced = ClusterView.Parse(nodes, seed).Self.Address;
        if (announced is null)
        {
            return;
        }

        var error = await NodeLink.DiagnoseAsync(options, announced, cancellationToken).ConfigureAwait(false);
        if (error is TlsMismatchException)
        {
            options.SslHost = seed.Host;
        }
    }

    /// <summary>Performs the TLS handshake with a node.</summary>
    /// <param name="stream">The stream of the connection.</param>
    /// <param name="options">The options with the TLS settings.</param>
    /// <param name="node">The node's own address.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="AuthenticationException">The client does not accept the node's certificate.</exception>
    public static async Task<Stream> AuthenticateAsync(
        Stream stream,
        ConfigurationOptions options,
        EndPoint node,
        CancellationToken cancellationToken)
    {
        var tls = new SslStream(stream);
        try
        {
            var host = ConfiguredHost(options) ?? HostOf(node);
            await tls.AuthenticateAsClientAsync(OptionsFor(options, host), cancellationToken).ConfigureAwait(false);
            return tls;
        }
        catch
        {
            await tls.DisposeAsync().ConfigureAwait(false);
            throw;
        }
    }

    private static string HostOf(EndPoint node)
        => node is NamedEndPoint named ? named.Host : NodeAddress.HostAndPort(node).Host;
}
