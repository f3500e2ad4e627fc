using AspireRedis.Coordination;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

namespace AspireRedis.Chaos.Faults;

/// <summary>Restarts the servers in a Sentinel deployment one after another, as described in docs/guides/operation.md.</summary>
internal sealed class ServerRoll(LocalRedis redis, FaultActions actions)
{
    private const int Priority = 100;

    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(60);

    /// <summary>The time within which every client queries the Sentinels again.</summary>
    private static readonly TimeSpan s_heard = TimeSpan.FromSeconds(2);

    public async Task RunAsync(RedisNode primary, IReadOnlyList<RedisNode> replicas)
    {
        foreach (var sentinel in redis.Topology.Sentinels)
        {
            // By default, Sentinel queries each replica only every 10 s, which would delay every step.
            await redis[sentinel].ExecuteAsync(actions.CancellationToken, "SENTINEL", "DEBUG", "info-period", "1000");
        }
        foreach (var replica in replicas)
        {
            await RestartAsync(replica);
        }
        actions.Target($"{primary.Name} hands over");
        await new PlannedSwitchover(ConfigurationOptions.Parse(redis.Topology.ConnectionString), NullLogger<PlannedSwitchover>.Instance)
            .RunAsync(cancellationToken: actions.CancellationToken);
        await RestartAsync(primary);
    }

    private async Task RestartAsync(RedisNode replica)
    {
        actions.Target(replica.Name);
        await SetPriorityAsync(replica, 0);
        await redis[replica].RestartAsync(actions.CancellationToken);
        await Poll.UntilAsync(
            async token => (await redis[replica].ExecuteAsync(token, "INFO", "replication") as string)?
                .Contains("master_link_status:up", StringComparison.Ordinal) == true ? null : "no link",
            s_bound, $"{replica.Name} follows again", actions.CancellationToken);
        await SetPriorityAsync(replica, Priority);
    }

    private async Task SetPriorityAsync(RedisNode replica, int priority)
    {
        await redis[replica].ExecuteAsync(actions.CancellationToken, "CONFIG", "SET", "replica-priority", $"{priority}");
        await redis[replica].ExecuteAsync(actions.CancellationToken, "CONFIG", "REWRITE");
        await Poll.UntilAsync(
            async token =>
            {
                foreach (var sentinel in redis.Topology.Sentinels)
                {
                    var all = (object?[])(await redis[sentinel].ExecuteAsync(token, "SENTINEL", "REPLICAS", redis.Topology.Options.ServiceName))!;
                    var fields = all.Cast<object?[]>().Select(r => r.Chunk(2).ToDictionary(f => (string)f[0]!, f => (string?)f[1]))
                        .Single(r => r["port"] == $"{replica.Port}");
                    if (fields["slave-priority"] != $"{priority}" || fields["flags"] != "slave")
                    {
                        return $"{sentinel.Name} says {fields["slave-priority"]}, {fields["flags"]}";
                    }
                }
                return null;
            },
            s_bound, $"the Sentinels know that {replica.Name} has priority {priority}", actions.CancellationToken);
        await Task.Delay(s_heard, actions.CancellationToken);
    }
}
