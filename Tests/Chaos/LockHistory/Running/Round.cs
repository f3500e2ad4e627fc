using AspireRedis.Coordination;
using AspireRedis.Harness.Network;
using AspireRedis.LocalServers;
using AspireRedis.Chaos.LockHistory.Checking;
using AspireRedis.Puppet.Contending;
using AspireRedis.Chaos.LockHistory.Faults;
using AspireRedis.Topology;

namespace AspireRedis.Chaos.LockHistory.Running;

/// <summary>
/// Runs one round, in which client processes compete for a few leases while faults are injected, and then checks the history.
/// </summary>
public static class Round
{
    private const int Processes = 4;
    private const int ContendersPerProcess = 4;

    private static readonly string[] s_resources = ["stock:{chair}", "stock:{table}", "stock:{lamp}"];

    private static readonly TimeSpan s_endBound = TimeSpan.FromSeconds(60);

    /// <param name="system">The lock and its deployment.</param>
    /// <param name="seed">The random seed for the faults.</param>
    /// <param name="time">
    /// The time during which faults are injected. The round then waits until every client has acquired a lease once more.
    /// </param>
    /// <param name="directory">The directory for the histories.</param>
    public static async Task<RoundResult> RunAsync(LockSystem system, int seed, TimeSpan time, string directory)
    {
        Directory.CreateDirectory(directory);
        await using var network = system.Faults.Contains(RedisFaultKind.CutOffPrimary) ? new SimulatedNetwork() : null;
        await using var redis = await StartRedisAsync(system, network);
        // The addresses for replacement Sentinels. Clients receive the old and the new addresses, because a client may start after the
        // replacement.
        var spare = RedisTopology.Create(system.Redis).Sentinels;
        using var log = new HistoryLog(Path.Combine(directory, "faults.jsonl"), process: null);
        var history = new LiveHistory(directory);
        var slots = Enumerable.Range(1, Processes)
            .Select(n => new ClientSlot(n, "contend", name => [Options(name, n).ToJson()], directory)).ToArray();
        Array.ForEach(slots, slot => network?.Add(slot.NetworkName, () => slot.ProcessId));
        try
        {
            await Task.WhenAll(slots.Select(s => s.StartAsync(history, CancellationToken.None)));

            using var over = new CancellationTokenSource(time);
            // Each injector handles half of the processes, so that two processes can be down at the same time.
            var clientFaults = slots.Chunk(Processes / 2)
                .Select((own, i) => new ClientFaults(own, history, log, system.Ttl, unchecked((seed * 3) + i))).ToArray();
            var redisFaults = new RedisFaults(redis, system.Faults, slots, history, log, unchecked((seed * 3) + 2))
            {
                Network = network,
                Resources = s_resources,
                Sentinels = [redis.Topology.Sentinels, spare],
                TurnBound = system.Checks.TurnBound,
            };
            await Task.WhenAll([redisFaults.RunAsync(over.Token), .. clientFaults.Select(f => f.RunAsync(over.Token))]);

            log.Write(new HistoryEvent(HistoryLog.Now, HistoryEventKind.Calm));
            await WaitForTurnsAsync(system, slots, history);
            log.Write(new HistoryEvent(HistoryLog.Now, HistoryEventKind.Stopping));
            // Kills processes that do not stop. The checker then reports their unfinished operations.
            await Task.WhenAll(slots.Select(s => StopAsync(s)));

            return Judge(
                system, seed, history, await StoreLogsAsync(redis.Topology.ConnectionString),
                clientFaults.Sum(f => f.Kills), clientFaults.Sum(f => f.Freezes), redisFaults.Made);
        }
        finally
        {
            foreach (var slot in slots)
            {
                await slot.DisposeAsync();
            }
        }

        ClientOptions Options(string name, int number) => new()
        {
            Process = name,
            HistoryFile = Path.Combine(directory, $"{name}.jsonl"),
            Lock = system.Lock,
            ConnectionString = string.Join(',', [.. spare.Select(s => $"{s.Address}"), redis.Topology.ConnectionString]),
            LockNodes = redis.Topology.LockNodeConnectionStrings,
            Resources = s_resources,
            Contenders = ContendersPerProcess,
            TtlMilliseconds = (int)system.Ttl.TotalMilliseconds,
            ClaimMilliseconds = (int)system.HandoffTimeout.TotalMilliseconds,
            Seed = unchecked((seed * 31) + number),
        };
    }

    private static async Task<LocalRedis> StartRedisAsync(LockSystem system, SimulatedNetwork? network)
    {
        if (network is null)
        {
            return await LocalRedis.StartAsync(RedisTopology.Create(system.Redis));
        }

        var topology = RedisTopology.Create(system.Redis with { Host = SimulatedNetwork.Announced, Bind = SimulatedNetwork.Actual });
        LocalRedis? redis = null;
        foreach (var node in topology.Nodes)
        {
            network.Add(node.Name, () => redis?[node] is { IsRunning: true } process ? process.ProcessId : null, node.Port);
        }

        redis = await LocalRedis.StartAsync(topology);
        return redis;
    }

    private static async Task WaitForTurnsAsync(LockSystem system, ClientSlot[] slots, LiveHistory history)
    {
        var calm = HistoryLog.Now;
        var until = calm + (long)system.Checks.TurnBound.TotalNanoseconds;
        var contenders = slots.SelectMany(s => Enumerable.Range(1, ContendersPerProcess).Select(n => $"{s.Name}.{n}")).ToArray();
        while (HistoryLog.Now <= until && !contenders.All(c => history.LastTurn(c) > calm))
        {
            await Task.Delay(Poll.Interval);
        }
    }

    private static async Task StopAsync(ClientSlot slot)
    {
        try
        {
            await slot.Process.StopAsync(s_endBound);
        }
        catch (TimeoutException)
        {
            // The process was killed. The checker reports its unfinished attempts.
        }
    }

    private static async Task<IReadOnlyDictionary<string, IReadOnlyList<(long Token,
        string Write)>>> StoreLogsAsync(string connectionString)
    {
        await using var deployment = await RedisDeployment.ConnectAsync(connectionString);
        var store = new Store(deployment);
        var logs = new Dictionary<string, IReadOnlyList<(long, string)>>();
        foreach (var resource in s_resources)
        {
            logs.Add(resource, await store.LogAsync(resource));
        }
        return logs;
    }

    private static RoundResult Judge(
        LockSystem system, int seed, LiveHistory live, IReadOnlyDictionary<string, IReadOnlyList<(long Token, string Write)>> storeLogs,
        int kills, int freezes, IReadOnlyList<string> faults)
    {
        var history = History.From(live.Events.OrderBy(e => e.At), storeLogs);
        return new RoundResult(system, seed, history, HistoryChecker.Check(history, system.Checks), kills, freezes, faults);
    }
}
