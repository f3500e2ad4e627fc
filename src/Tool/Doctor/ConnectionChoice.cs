using System.Security.Authentication;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using AspireRedis.Regions;
using AspireRedis.Tool.Region;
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

    /// <summary>Gets the standby of the deployment, whose servers are not examined; null if none is known.</summary>
    public RegionDefinition? Standby { get; private init; }

    /// <summary>Gets the setting <c>Redis:Health:RequireAppendOnlyFile</c> of the services, from the environment.</summary>
    public bool RequireAppendOnlyFile { get; private init; } = true;

    /// <summary>Gets the setting <c>Redis:AllowEviction</c> of the services, from the environment.</summary>
    public bool AllowEviction { get; private init; }

    /// <summary>Gets the file with the regions of <c>./run --regions</c>; null for any other deployment.</summary>
    private string? RegionsFile { get; init; }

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
        string? regionsFile = null;
        try
        {
            var options = RedisConnectionString.Parse(Choose());
            if (options.EndPoints.Count == 0)
            {
                throw new ArgumentException("The connection string has no endpoint.");
            }

            return new ConnectionChoice(options, map)
            {
                RegionsFile = File.Exists(regionsFile) ? regionsFile : null,
                RequireAppendOnlyFile = FindFlag("Redis__Health__RequireAppendOnlyFile") ?? true,
                AllowEviction = FindFlag("Redis__AllowEviction") ?? false,
            };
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

        bool? FindFlag(string name) => bool.TryParse(environment(name), out var value) ? value : null;

        string Choose()
        {
            if (connection is not null && Find(connection) is { } named)
            {
                return named;
            }

            // This call also finds the endpoint map, which applies to the other sources too.
            var fromEnvironment = Find("redis");
            if (connection is not null)
            {
                return connection;
            }

            if (file is not null)
            {
                return Read(file).Trim();
            }

            if (fromEnvironment is not null)
            {
                return fromEnvironment;
            }

            var endpoints = environment(RunVariable) ?? Path.Combine(".run", "endpoints.env");
            regionsFile = Path.Combine(Path.GetDirectoryName(endpoints) ?? "", "regions.json");
            return OfRun(endpoints, ref map);
        }

        string? Find(string name) => RedisConnectionString.Find(
            key => environment(key.Replace(":", "__", StringComparison.Ordinal)),
            name,
            out map);
    }

    /// <summary>Returns the active region if this is the deployment of <c>./run --regions</c>; otherwise, this deployment.</summary>
    public async Task<ConnectionChoice> ChooseActiveRegionAsync(CancellationToken cancellationToken)
    {
        if (RegionsFile is null)
        {
            return this;
        }

        var options = RegionCommands.ReadOptions(RegionsFile);
        await using var regions = new RegionOperator(options);
        var status = await regions.StatusAsync(cancellationToken);
        var standby = options.Regions.First(region => region.Name == status.Standby.Name);
        var active = options.Regions.First(region => region != standby);
        return new ConnectionChoice(RedisConnectionString.Parse(active.ConnectionString), EndpointMap.Parse(active.EndpointMap))
        {
            Standby = standby,
        };
    }

    private static string OfRun(string path, ref EndpointMap? map)
    {
        if (!File.Exists(path))
        {
            throw new ArgumentException($"./run is not running. Pass a connection string, or set {Variable}.");
        }

        var values = new Dictionary<string, string>();
        foreach (var line in Read(path).Split('\n'))
        {
            if (line.Split('=', 2) is [var name, var value])
            {
                values[name] = value.Trim('\'', '\r');
            }
        }

        if (Part("", "REDIS_ENDPOINTMAP") is { Length: > 0 } addresses)
        {
            map = EndpointMap.Parse(addresses);
        }

        var nodes = Part("", "CLUSTER_NODES");
        if (Part("", "SENTINELS") is { Length: > 0 } sentinels)
        {
            nodes = sentinels + Part(",serviceName=", "REDIS_SERVICE");
        }

        if (nodes.Length == 0)
        {
            throw new ArgumentException($"{path} has no Redis endpoint.");
        }

        return nodes
            + Part(",user=", "REDIS_USER")
            + Part(",password=", "REDIS_PASSWORD")
            + Part(",sslCaFile=", "REDIS_CA_FILE");

        string Part(string prefix, string name)
            => values.GetValueOrDefault(name) is { Length: > 0 } value ? prefix + value : "";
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
