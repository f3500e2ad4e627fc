using System.Globalization;
using AspireRedis.Coordination;
using AspireRedis.Puppet.Holding;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using StackExchange.Redis;

namespace AspireRedis.Puppet.StreamWorkers;

/// <summary>Runs a consumer for a partitioned topic until a test kills it.</summary>
internal static class PartitionWorkerCommand
{
    /// <summary>
    /// Prints "holding" when it handles the first event. The consumer group is named <c>g</c>. Arguments: <c>CONNECTION TOPIC PARTITIONS
    /// MIN_IDLE_MS</c>.
    /// </summary>
    public static async Task RunAsync(string[] arguments)
    {
        await using var deployment = await RedisDeployment.ConnectAsync(ConfigurationOptions.Parse(arguments[0]));
        await using var writer = new DurableWriter(deployment, Options.Create(new DurableWriterOptions()));
        var group = new ConsumerGroup<Numbered>(
            deployment, Numbered.Topic(arguments[1], int.Parse(arguments[2], CultureInfo.InvariantCulture)),
            new() { Group = "g", MinIdle = TimeSpan.FromMilliseconds(int.Parse(arguments[3], CultureInfo.InvariantCulture)) },
            new RecordingHandler(new Inbox(writer, Options.Create(new InboxOptions()))),
            TimeProvider.System, NullLogger<ConsumerGroup<Numbered>>.Instance);
        await group.RunAsync(CancellationToken.None);
    }
}
