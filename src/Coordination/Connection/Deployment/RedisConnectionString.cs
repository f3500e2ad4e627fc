using System.Globalization;
using System.Security.Authentication;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Primitives;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Parses connection strings, including options that StackExchange.Redis does not support.</summary>
/// <remarks>
/// The additional options are <c>topology=cluster</c> for a Redis Cluster, and
/// <c>sslCaFile</c>, <c>sslCertificateFile</c> and <c>sslKeyFile</c> for TLS. A server can also be a URL:
/// <c>redis://user:password@host:port/database</c>, or <c>rediss://</c> for TLS. <c>valkey://</c> and <c>valkeys://</c>
/// mean the same.
/// </remarks>
public static class RedisConnectionString
{
    private const string Topology = "topology";
    private const string CaFile = "sslCaFile";
    private const string CertificateFile = "sslCertificateFile";
    private const string KeyFile = "sslKeyFile";

    // NAME is replaced with the name of the connection string in upper case.
    private const string MapVariable = "NAME_ENDPOINTMAP";

    /// <summary>
    /// Converts a connection string to StackExchange.Redis options. The options do not include <c>topology</c>.
    /// </summary>
    /// <remarks>
    /// <c>sslCaFile=PATH</c> enables TLS. The PEM file contains the certificate authorities that the client trusts. A
    /// server's certificate must be valid for the server's address, or for the value of <c>sslHost</c>. Use
    /// <c>sslCertificateFile</c> and <c>sslKeyFile</c> if the servers require a client certificate. Intermediate
    /// certificates can follow it in its file. The files are read for each new connection, so you can replace them at any time.
    /// </remarks>
    /// <param name="connectionString">The connection string.</param>
    /// <exception cref="ArgumentException">
    /// The connection string is invalid, a file cannot be used, or <c>ssl=false</c> is combined with a file.
    /// </exception>
    public static ConfigurationOptions Parse(string connectionString)
    {
        ArgumentNullException.ThrowIfNull(connectionString);
        CheckSyntax(connectionString);
        IsOfCluster(connectionString, out var others);
        var tls = TakeTls(others, out var rest);
        var url = TakeUrls(rest, out rest);
        var options = ConfigurationOptions.Parse(rest);
        if (url is not null)
        {
            options.User = url.User ?? options.User;
            options.Password = url.Password ?? options.Password;
            options.DefaultDatabase = url.Database ?? options.DefaultDatabase;
            if (url.IsTls)
            {
                options.Ssl = true;
            }
        }

        if (tls is not null)
        {
            Apply(tls, options);
        }

        if (!options.Ssl && !string.IsNullOrEmpty(NodeTls.ConfiguredHost(options)))
        {
            throw new ArgumentException("The connection string has sslHost, but would send its password without TLS. Add 'ssl=true'.");
        }

        return options;
    }

    /// <summary>Reads a connection string by its name, and converts it to options for a StackExchange.Redis client of your own.</summary>
    /// <remarks>
    /// If an AppHost runs the nodes in containers, <see cref="ConfigurationOptions.Tunnel"/> maps their addresses to the published ports.
    /// A client needs this with Docker Desktop, where the address of a container is unreachable.
    /// </remarks>
    /// <param name="configuration">The configuration of the application.</param>
    /// <param name="connectionName">The name of the connection string.</param>
    /// <returns>The options; null if there is no such connection string.</returns>
    /// <exception cref="ArgumentException">The connection string is invalid. See <see cref="Parse"/>.</exception>
    /// <exception cref="FormatException">The AppHost's map of the addresses is invalid.</exception>
    public static ConfigurationOptions? Read(IConfiguration configuration, string connectionName)
    {
        ArgumentNullException.ThrowIfNull(configuration);
        ArgumentException.ThrowIfNullOrWhiteSpace(connectionName);
        if (Find(key => configuration[key], connectionName, out var map) is not { } connectionString)
        {
            return null;
        }

        var options = Parse(connectionString);
        map?.ApplyTo(options);
        return options;
    }

    /// <inheritdoc cref="ConnectionStringSyntax.Check" path="/exception"/>
    internal static void CheckSyntax(string connectionString)
    {
        var parts = connectionString.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries);
        ConnectionStringSyntax.Check(parts, [Topology, CaFile, CertificateFile, KeyFile]);
    }

    /// <summary>
    /// Finds a connection string by name: <c>ConnectionStrings:my-redis</c>, or <c>ConnectionStrings:my_redis</c>,
    /// because many shells and platforms do not allow hyphens in variable names.
    /// </summary>
    /// <param name="settings">Returns the configuration value for a key.</param>
    /// <param name="name">The name of the connection string.</param>
    /// <param name="map">
    /// The endpoint map, which an AppHost passes as <c>MY_REDIS_ENDPOINTMAP</c> in addition to the connection string;
    /// null if there is none.
    /// </param>
    /// <returns>The connection string; null if there is none.</returns>
    /// <exception cref="FormatException">The endpoint map is invalid.</exception>
    internal static string? Find(Func<string, string?> settings, string name, out EndpointMap? map)
    {
        var variable = name.Replace('-', '_');
        var mapText = settings(MapVariable.Replace("NAME", variable.ToUpperInvariant(), StringComparison.Ordinal));
        map = string.IsNullOrEmpty(mapText) ? null : EndpointMap.Parse(mapText);

        string[] keys = [name, variable];
        return keys
            .Select(key => settings($"ConnectionStrings:{key}"))
            .FirstOrDefault(found => !string.IsNullOrWhiteSpace(found));
    }

    /// <summary>Updates the user and password in the options whenever the configuration changes.</summary>
    /// <param name="configuration">The configuration.</param>
    /// <param name="find">Returns the current connection string; null if there is none.</param>
    /// <param name="options">The options to update. New connections use them.</param>
    internal static void FollowCredentials(
        IConfiguration configuration,
        Func<string?> find,
        ConfigurationOptions options)
    {
        // The options may have other credentials than the connection string, for example a token. Keep them until the
        // string changes.
        var applied = find();
        ChangeToken.OnChange(configuration.GetReloadToken, () =>
        {
            try
            {
                var text = find();
                if (string.IsNullOrEmpty(text) || text == applied)
                {
                    return;
                }

                var current = Parse(text);
                options.User = current.User;
                options.Password = current.Password;
                options.SentinelUser = current.SentinelUser;
                options.SentinelPassword = current.SentinelPassword;
                applied = text;
            }
            catch (Exception e) when (e is ArgumentException or FormatException)
            {
                // The configuration file may have been read while it was being written. Keep the previous password
                // until the next change.
            }
        });
    }

    /// <summary>Replaces each URL in a connection string with its host and port.</summary>
    /// <returns>The other settings from the URLs; null if the connection string contains no URL.</returns>
    /// <exception cref="ArgumentException">
    /// A URL is invalid. The message does not contain the URL, because it may include a password.
    /// </exception>
    private static UrlSettings? TakeUrls(string connectionString, out string rest)
    {
        UrlSettings? settings = null;
        var parts = connectionString.Split(',', StringSplitOptions.TrimEntries);
        for (var i = 0; i < parts.Length; i++)
        {
            if (ConnectionStringSyntax.SchemeOf(parts[i]) is not { } scheme)
            {
                continue;
            }

            if (scheme.ToUpperInvariant() is not ("REDIS" or "REDISS" or "VALKEY" or "VALKEYS"))
            {
                throw new ArgumentException(
                    "The connection string has a URL with an unsupported scheme. Use 'redis://', 'rediss://', 'valkey://' or 'valkeys://'.");
            }

            if (!Uri.TryCreate(parts[i], UriKind.Absolute, out var url) || url.Host.Length == 0)
            {
                throw new ArgumentException(
                    "The URL is invalid. Use 'redis://user:password@host:port/database', "
                    + "with special characters percent-encoded.");
            }

            var read = UrlSettings.Read(url);
            if (settings is not null && settings != read)
            {
                throw new ArgumentException(
                    "All 'redis://' URLs of a connection string must have the same scheme, user, "
                    + "password and database.");
            }

            settings = read;
            var port = url.Port < 0 ? 6379 : url.Port;
            parts[i] = string.Create(CultureInfo.InvariantCulture, $"{url.Host}:{port}");
        }

        rest = string.Join(',', parts);
        return settings;
    }

    /// <summary>Removes the certificate files from a connection string.</summary>
    /// <param name="connectionString">The connection string.</param>
    /// <param name="rest">The connection string without the files.</param>
    /// <returns>
    /// The files; null if the connection string contains no files.
    /// </returns>
    /// <exception cref="ArgumentException">A file cannot be used.</exception>
    private static TlsFiles? TakeTls(string connectionString, out string rest)
    {
        var files = Take(connectionString, [CaFile, CertificateFile, KeyFile], out rest);
        if (files.Count == 0)
        {
            return null;
        }

        var tls = new TlsFiles(
            files.GetValueOrDefault(CaFile),
            files.GetValueOrDefault(CertificateFile),
            files.GetValueOrDefault(KeyFile));
        if (tls is { Key: not null, Certificate: null })
        {
            throw new ArgumentException($"'{KeyFile}' requires '{CertificateFile}'.", nameof(connectionString));
        }

        try
        {
            tls.OptionsFor("localhost");
        }
        catch (AuthenticationException e)
        {
            throw new ArgumentException(e.Message, nameof(connectionString), e);
        }

        return tls;
    }

    private static void Apply(TlsFiles tls, ConfigurationOptions options)
    {
        if (options.ToString(includePassword: false).Contains("ssl=False", StringComparison.OrdinalIgnoreCase))
        {
            throw new ArgumentException($"'ssl=false' cannot be combined with '{CaFile}' and '{CertificateFile}'.");
        }

        options.Ssl = true;
        options.CertificateValidation += TlsFailure.Verify;
        var protocols = options.SslProtocols ?? SslProtocols.None;
        options.SslClientAuthenticationOptions = host =>
        {
            var own = tls.OptionsFor(host);
            own.EnabledSslProtocols = protocols;
            return own;
        };
    }

    /// <summary>Returns true if a connection string is for a Redis Cluster.</summary>
    /// <param name="connectionString">The connection string.</param>
    /// <param name="rest">The connection string without the option <c>topology</c>.</param>
    /// <exception cref="ArgumentException">The value of <c>topology</c> is not supported.</exception>
    internal static bool IsOfCluster(string connectionString, out string rest)
    {
        ArgumentNullException.ThrowIfNull(connectionString);

        var topology = Take(connectionString, [Topology], out rest).GetValueOrDefault(Topology);
        if (topology is not null && !topology.Equals("cluster", StringComparison.OrdinalIgnoreCase))
        {
            throw new ArgumentException(
                $"Unsupported value '{topology}' for '{Topology}'. Use '{Topology}=cluster', or 'serviceName' for Sentinel.",
                nameof(connectionString));
        }

        return topology is not null;
    }

    /// <summary>Removes the given options from a connection string, and returns them with their values.</summary>
    private static Dictionary<string, string> Take(string connectionString, string[] words, out string rest)
    {
        var taken = new Dictionary<string, string>(StringComparer.OrdinalIgnoreCase);
        var others = new List<string>();
        foreach (var part in connectionString.Split(','))
        {
            if (part.Split('=', 2, StringSplitOptions.TrimEntries) is [var name, { Length: > 0 } value]
                && words.Contains(name, StringComparer.OrdinalIgnoreCase))
            {
                taken[name] = value;
            }
            else
            {
                others.Add(part);
            }
        }

        rest = string.Join(',', others);
        return taken;
    }

    private sealed record UrlSettings(string? User, string? Password, int? Database, bool IsTls)
    {
        public static UrlSettings Read(Uri url)
        {
            var login = url.UserInfo.Split(':', 2);
            if (url.UserInfo.Length > 0 && login.Length == 1)
            {
                // Some clients interpret a single word as the user, others as the password.
                throw new ArgumentException(
                    "The 'redis://' URL has only one word before '@'. Use 'user:password@' or ':password@'.");
            }

            var path = url.AbsolutePath.Trim('/');
            int? database = int.TryParse(path, NumberStyles.None, CultureInfo.InvariantCulture, out var number)
                ? number
                : null;
            if (url.Query.Length > 0 || url.Fragment.Length > 0 || (path.Length > 0 && database is null))
            {
                throw new ArgumentException(
                    "In a URL, only a database number can follow the host. "
                    + "Add options after a comma: 'redis://host:6379,ssl=true'.");
            }

            var user = Unescape(login[0]);
            var password = Unescape(login.ElementAtOrDefault(1));
            return new UrlSettings(user, password, database, IsTls: url.Scheme is "rediss" or "valkeys");
        }

        private static string? Unescape(string? text)
            => string.IsNullOrEmpty(text) ? null : Uri.UnescapeDataString(text);
    }
}
