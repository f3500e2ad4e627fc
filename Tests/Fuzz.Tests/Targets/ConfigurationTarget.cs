using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using AspireRedis.Regions;
using Microsoft.Extensions.Configuration;

namespace AspireRedis.Fuzzing.Targets;

/// <summary>Settings from environment variables and files. The input contains keys and values on alternating lines.</summary>
internal sealed class ConfigurationTarget : IFuzzTarget
{
    public string Name => "configuration";

    public void Read(byte[] input)
    {
        var settings = Fields.Text(input).Split('\n').Chunk(2).Where(pair => pair.Length == 2)
            .DistinctBy(pair => pair[0], StringComparer.OrdinalIgnoreCase).ToDictionary(pair => pair[0], string? (pair) => pair[1]);
        var configuration = new ConfigurationBuilder().AddInMemoryCollection(settings).Build();
        Action[] readers =
        [
            () =>
            {
                var options = new ConsumerGroupOptions { Group = "payments" };
                KnownSettings.Bind(configuration, "Consumer", options);
                KnownSettings.Bind(configuration, "Consumer:payments", options);
                options.Validate();
            },
            () =>
            {
                var options = new RedisCoordinationOptions();
                KnownSettings.Bind(configuration, "Redis", options);
                options.Complete();
            },
            () =>
            {
                var options = new RegionOptions();
                options.Bind(configuration);
                options.Validate(isService: false);
            },
            () => ShopPartitions.Parse(configuration[ShopPartitions.Setting]),
        ];
        foreach (var read in readers)
        {
            try
            {
                read();
            }
            catch (Exception e) when (e is ArgumentException or FormatException or InvalidOperationException)
            {
                // The exception message contains the name of the invalid setting, and the service does not start.
            }
        }
    }
}
