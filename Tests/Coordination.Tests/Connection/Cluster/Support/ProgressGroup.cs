using AspireRedis.Puppet.Holding;
using AspireRedis.Puppet.StreamWorkers;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>A consumer group that stores each event's effect in a <see cref="Progress"/> record.</summary>
internal static class ProgressGroup
{
    public static RunningGroup<Numbered> Run(TestClient client, TestTopic<Numbered> topic)
        => new(client, topic, new() { Group = "g", MinIdle = TimeSpan.FromSeconds(3) },
            (message, token) => Progress.AdvanceAsync(message.Context, message.Value, token));
}
