using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using AspireRedis.Regions;
using StackExchange.Redis;

namespace AspireRedis.Fuzzing.Targets;

/// <summary>Connection strings and endpoint maps, for one deployment and for two regions.</summary>
internal sealed class ConnectionStringTarget : IFuzzTarget
{
    public string Name => "connection-string";

    public void Read(byte[] input)
    {
        // The lines are a connection string, an endpoint map, and the servers of a region.
        var lines = Fields.Text(input).Split('\n', 3);
        try
        {
            RedisConnectionString.IsOfCluster(lines[0], out var rest);
            RedisConnectionDefaults.Apply(ConfigurationOptions.Parse(rest));
        }
        catch (ArgumentException)
        {
            // The exception message describes the invalid part.
        }
        try
        {
            EndpointMap.Parse(lines.ElementAtOrDefault(1) ?? "");
        }
        catch (FormatException)
        {
            // The exception message contains the invalid entry.
        }
        try
        {
            new RegionDefinition
            {
                Name = "eu", ConnectionString = lines[0], EndpointMap = lines.ElementAtOrDefault(1) ?? "", Servers = lines.ElementAtOrDefault(2) ?? "",
            }.Validate();
        }
        catch (ArgumentException)
        {
            // The exception message contains the invalid option.
        }
    }
}
