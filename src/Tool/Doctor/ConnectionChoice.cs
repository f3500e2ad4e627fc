using System.Security.Authentication;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Tool.Doctor;

/// <summary>The deployment to examine.</summary>
/// <param name="Options">The addresses, credentials and TLS settings that services use.</param>
/// <param name="Map">Translates the nodes' own addresses into reachable ones; null for no translation.</param>
internal sealed record ConnectionChoice(ConfigurationOptions Options, EndpointMap? Map)
{
    /// <summary>The environment variable with the connection string that services use.</summary>
    public const string Variable = "ConnectionStrings__redis";

    /// <summary>The environment variable with the path of the file in which <c>./run</c> lists its endpoints.</summary>
    public const string RunVariable = "RUN_ENDPOINTS";

    /// <param name="connection">
    /// The connection string, or the name of one in the environment. If null, the connection string comes from the file, the environment or
    /// <c>./run</c>.
    /// </param>
    /// <param name="file">The file with the connection string; null for none.</param>
    /// <param name="environment">Returns the value of an environment variable.</param>
    /// <exception cref="ArgumentException">
    /// The connection string is missing or invalid. The message does not contain the connection string.
    /// </exception>
    public static ConnectionChoice Make(string? connection, string? file, Func<string, string?> environment)
    {
        EndpointMap? map = null;
        try
        {
            var text = connection is null ? null : Find(connection);
            if (text is null)
            {
                var usual = Find("redis");
                text = connection ?? (file is not null ? Read(file).Trim()
                    : usual ?? OfRun(environment(RunVariable) ?? Path.Combine(".run", "endpoints.env")));
            }
            var options = RedisConnectionString.Parse(text);
            return options.EndPoints.Count == 0 ? throw new ArgumentException("The connection string has no endpoint.") : new(options, map);
        }
        catch (ArgumentException e) when (e.InnerException is AuthenticationException)
        {
            // This message names the certificate file that cannot be read.
            throw;
        }
        catch (Exception e) when (e is FormatException or ArgumentException { ParamName: not null })
        {
            throw new ArgumentException("The connection string or the endpoint map is invalid.", e);
        }

        string? Find(string name)
            => RedisConnectionString.Find(key => environment(key.Replace(":", "__", StringComparison.Ordinal)), name, out map);
    }

    private static string OfRun(string path)
    {
        if (!File.Exists(path))
        {
            throw new ArgumentException($"./run is not running. Pass a connection string, or set {Variable}.");
        }
        var values = Read(path).Split('\n').Select(line => line.Split('=', 2)).Where(pair => pair.Length == 2)
            .ToDictionary(pair => pair[0], pair => pair[1].Trim('\'', '\r'), StringComparer.Ordinal);
        var nodes = Word("", "SENTINELS") is { Length: > 0 } sentinels ? sentinels + Word(",serviceName=", "REDIS_SERVICE")
            : Word("", "CLUSTER_NODES") is { Length: > 0 } cluster ? cluster
            : throw new ArgumentException($"{path} has no Redis endpoint.");
        return nodes + Word(",user=", "REDIS_USER") + Word(",password=", "REDIS_PASSWORD") + Word(",sslCaFile=", "REDIS_CA_FILE");

        string Word(string before, string name) => values.GetValueOrDefault(name) is { Length: > 0 } value ? before + value : "";
    }

    private static string Read(string path)
    {
        try
        {
            return File.ReadAllText(path);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new ArgumentException($"Cannot read {path}: {e.Message}", e);
        }
    }
}
