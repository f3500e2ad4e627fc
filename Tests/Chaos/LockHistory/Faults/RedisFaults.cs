using System.Globalization;
using AspireRedis.Harness;
using AspireRedis.Harness.Network;
using AspireRedis.LocalServers;
using AspireRedis.Puppet.Contending;
using AspireRedis.Topology;
using StackExchange.Redis;

namespace AspireRedis.Chaos.LockHistory.Faults;

/// <summary>Injects faults into Redis one at a time. After each fault, waits until the deployment is healthy again.</summary>
internal sealed class RedisFaults(
    LocalRedis redis, IReadOnlyList<RedisFaultKind> faults, IReadOnlyList<ClientSlot> slots, LiveHistory history, HistoryLog log, int seed)
{
    private static readonly TimeSpan s_look = TimeSpan.FromMilliseconds(200);

    // The maximum duration of a failover, in which Sentinel detects the failure, elects a leader and promotes a replica.
    private static readonly TimeSpan s_failover = TimeSpan.FromSeconds(10);

    // Less than 2 s, the minimum time after which Sentinel considers a primary down.
    private static readonly TimeSpan s_slightlyAhead = TimeSpan.FromMilliseconds(1500);
    private static readonly TimeSpan s_farAhead = TimeSpan.FromMinutes(10);

    private readonly Random _random = new(seed);
    private RedisNode? _primary;

    /// <summary>Gets the locks whose fencing tokens <see cref="RedisFaultKind.ClockBehind"/> changes.</summary>
    public IReadOnlyList<string> Resources { get; init; } = [];

    /// <summary>Gets the two sets of Sentinels between which <see cref="RedisFaultKind.ReplaceSentinels"/> alternates.</summary>
    public IReadOnlyList<RedisNode>[] Sentinels { get; init; } = [];

    /// <summary>Gets the time after a fault in which every process must make progress.</summary>
    public TimeSpan TurnBound { get; init; } = TimeSpan.FromSeconds(45);

    /// <summary>Gets the network that <see cref="RedisFaultKind.CutOffPrimary"/> splits.</summary>
    public SimulatedNetwork? Network { get; init; }

    public List<string> Made { get; } = [];

    /// <summary>Disconnects the replicas of a primary. They cannot reconnect until it restarts.</summary>
    public static async Task CutOffReplicasAsync(RedisProcess primary)
    {
        await primary.ExecuteAsync(CancellationToken.None, "ACL", "SETUSER", "default", "-psync", "-sync");
        await primary.ExecuteAsync(CancellationToken.None, "CLIENT", "KILL", "TYPE", "replica");
    }

    public async Task RunAsync(CancellationToken stopping, int maxFaults = int.MaxValue)
    {
        var plan = new Queue<RedisFaultKind>();
        _primary = await redis.CurrentPrimaryAsync(CancellationToken.None);
        for (var made = 0; made < maxFaults && !stopping.IsCancellationRequested && faults.Count > 0; made++)
        {
            if (plan.Count == 0)
            {
                // Does not repeat a kind before all kinds have occurred.
                var kinds = faults.ToArray();
                _random.Shuffle(kinds);
                plan = new Queue<RedisFaultKind>(kinds);
            }
            var pause = TimeSpan.FromMilliseconds(_random.Next(1000, 3000));
            var length = _random.NextDouble();
            await WatchAsync(pause, stopping);
            if (!stopping.IsCancellationRequested)
            {
                await MakeAsync(plan.Dequeue(), length);
            }
        }
    }

    /// <summary>
    /// Detects failovers that were not caused by an injected fault. They happen if the machine is so busy that the primary does not respond
    /// to Sentinel in time.
    /// </summary>
    public async Task WatchAsync(TimeSpan time, CancellationToken stopping)
    {
        var until = HistoryLog.Now + (long)time.TotalNanoseconds;
        do
        {
            if (await redis.CurrentPrimaryAsync(CancellationToken.None) is var now && now != _primary)
            {
                log.Write(new HistoryEvent(HistoryLog.Now - (long)s_failover.TotalNanoseconds, HistoryEventKind.FaultBegan)
                {
                    Detail = $"unexpected failover from {_primary!.Name} to {now.Name}",
                });
                Made.Add("Unasked");
                await WaitUntilSettledAsync();
            }
            await Task.Delay(s_look, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
        while (HistoryLog.Now < until && !stopping.IsCancellationRequested);
    }

    private async Task MakeAsync(RedisFaultKind kind, double length)
    {
        var primary = _primary!;
        if (kind is RedisFaultKind.KillLockNodes or RedisFaultKind.FreezeLockNodes)
        {
            await MakeAsync(kind, length, [.. redis.Topology.LockNodes]);
            return;
        }
        var node = kind is RedisFaultKind.KillReplica or RedisFaultKind.ReplaceSentinels or RedisFaultKind.ReplaceSentinelsWithoutReset
            ? redis.Topology.Servers.First(n => n != primary) : primary;
        var fails = redis.Topology.Sentinels.Count > 0;
        log.Write(new HistoryEvent(HistoryLog.Now, HistoryEventKind.FaultBegan) { Detail = $"{kind} {node.Name}" });
        Made.Add(kind.ToString());
        switch (kind)
        {
            case RedisFaultKind.Kill or RedisFaultKind.KillReplica:
                redis[node].Kill();
                await (kind == RedisFaultKind.Kill && fails ? redis.WaitForPrimaryOtherThanAsync(node) : Task.Delay(Scaled(200, 1500)));
                await redis[node].StartAsync();
                break;
            case RedisFaultKind.Freeze:
                redis[node].Freeze();
                await redis.WaitForPrimaryOtherThanAsync(node);
                await Task.Delay(Scaled(0, 4000));
                redis[node].Thaw();
                break;
            case RedisFaultKind.CutOffPrimary:
                using (CutOff(node))
                {
                    await redis.WaitForPrimaryOtherThanAsync(node);
                    await Task.Delay(Scaled(2000, 5000));
                }
                break;
            case RedisFaultKind.Pause:
                redis[node].Freeze();
                await Task.Delay(fails ? Scaled(200, 1000) : Scaled(200, 3000));
                redis[node].Thaw();
                break;
            case RedisFaultKind.Failover:
                await FailOverAsync();
                await redis.WaitForPrimaryOtherThanAsync(node);
                break;
            case RedisFaultKind.LoseReplies:
                await LoseRepliesAsync(node);
                break;
            case RedisFaultKind.LoseWrites or RedisFaultKind.ClockBehind or RedisFaultKind.ClockFarBehind:
                if (kind != RedisFaultKind.LoseWrites)
                {
                    await SetClockAheadAsync(node, kind == RedisFaultKind.ClockBehind ? s_slightlyAhead : s_farAhead);
                }
                await CutOffReplicasAsync(redis[node]);
                // After 1 s without replicas, a durable write gives up. Until then, it is retried on the new primary.
                await Task.Delay(kind == RedisFaultKind.LoseWrites ? Scaled(1000, 4000) : Scaled(300, 800));
                redis[node].Kill();
                await redis.WaitForPrimaryOtherThanAsync(node);
                await redis[node].StartAsync();
                break;
            case RedisFaultKind.ReplaceSentinels or RedisFaultKind.ReplaceSentinelsWithoutReset:
                var others = Array.Find(Sentinels, s => s[0].Address != redis.Topology.Sentinels[0].Address)!;
                await redis.ReplaceSentinelsAsync(s => others.First(o => o.Name == s.Name).Address,
                    reset: kind == RedisFaultKind.ReplaceSentinels);
                redis[node].Kill();
                var served = await HaveTurnsAsync(HistoryLog.Now);
                await redis[node].StartAsync();
                if (!served)
                {
                    // Does not write the Complete and Settled events, so that the checker reports the process that did not acquire a lease.
                    return;
                }
                break;
            default:
                throw new InvalidOperationException($"Unsupported fault {kind}.");
        }
        await WaitUntilSettledAsync();

        TimeSpan Scaled(int from, int to) => TimeSpan.FromMilliseconds(from + (length * (to - from)));
    }

    private IDisposable CutOff(RedisNode primary)
    {
        var clients = slots.Select(slot => slot.NetworkName).ToList();
        string[] withPrimary = [primary.Name, .. clients.Take(clients.Count / 2)];
        var others = redis.Topology.Nodes.Select(node => node.Name).Concat(clients).Except(withPrimary);
        return Network!.Cut(withPrimary, others);
    }

    /// <summary>Injects a fault into a minority of the Redlock nodes.</summary>
    private async Task MakeAsync(RedisFaultKind kind, double length, RedisNode[] nodes)
    {
        _random.Shuffle(nodes);
        var minority = nodes.Take(1 + _random.Next((nodes.Length - 1) / 2)).ToArray();
        log.Write(new HistoryEvent(HistoryLog.Now,
            HistoryEventKind.FaultBegan) { Detail = $"{kind} {string.Join(' ', minority.Select(n => n.Name))}" });
        Made.Add(kind.ToString());
        foreach (var node in minority)
        {
            if (kind == RedisFaultKind.KillLockNodes)
            {
                redis[node].Kill();
            }
            else
            {
                redis[node].Freeze();
            }
        }
        // The delay ranges from less than one TTL to several TTLs.
        await Task.Delay(TimeSpan.FromMilliseconds(300 + (length * 4000)));
        foreach (var node in minority)
        {
            redis[node].Thaw();
            await redis[node].StartAsync();
        }
        await WaitUntilSettledAsync();
    }

    private async Task WaitUntilSettledAsync()
    {
        await redis.WaitUntilCompleteAsync();
        var now = await redis.CurrentPrimaryAsync();
        var complete = HistoryLog.Now;
        log.Write(new HistoryEvent(complete, HistoryEventKind.Complete) { Detail = now == _primary ? null : now.Name });
        _primary = now;
        if (await HaveTurnsAsync(complete))
        {
            // Without this event, the checker reports the process that did not acquire a lease.
            log.Write(new HistoryEvent(HistoryLog.Now, HistoryEventKind.Settled));
        }
    }

    /// <summary>Waits until every process has had a turn after <paramref name="since"/>. Returns false on timeout.</summary>
    private async Task<bool> HaveTurnsAsync(long since)
    {
        var until = HistoryLog.Now + (long)TurnBound.TotalNanoseconds;
        // A slot's turn still counts after its process was killed. Otherwise, frequent kills could prolong the wait without end.
        var waiting = slots.ToList();
        while (true)
        {
            waiting.RemoveAll(s => history.LastTurn(s.Name) > since);
            if (waiting.Count == 0 || HistoryLog.Now > until)
            {
                return waiting.Count == 0;
            }
            await Task.Delay(Poll.Interval);
        }
    }

    /// <summary>
    /// Makes the primary generate fencing tokens as if its clock were ahead. Instead of the clock, it changes the last token, and waits
    /// until the replicas have it.
    /// </summary>
    private async Task SetClockAheadAsync(RedisNode primary, TimeSpan ahead)
    {
        const string Script =
            """
            for _, fence in ipairs(KEYS) do
              local time, last = redis.call('TIME'), redis.call('GET', fence)
              local token = (tonumber(time[1]) + tonumber(ARGV[1])) * 1000000 + tonumber(time[2])
              -- Keeps the letter after the token, which marks that there are waiters.
              redis.call('SET', fence, string.format('%.0f', token) .. (last and string.match(last, '%a*$') or ''), 'PX', 96400000)
            end
            """;
        await using var connection = await ConnectionMultiplexer.ConnectAsync(
            $"{redis.Topology.ConnectionStringOf(primary)},allowAdmin=true");
        var database = connection.GetDatabase();
        await database.ScriptEvaluateAsync(Script, [.. Resources.Select(r => (RedisKey)$"{r}:fence")],
            [ahead.TotalSeconds.ToString(CultureInfo.InvariantCulture)]);
        await database.ExecuteAsync("WAIT", redis.Topology.Replicas.Count, 2000);
    }

    /// <summary>
    /// Lets commands collect at a suspended primary, with <c>CLIENT KILL</c> as the last one. Redis runs all of them before it sends any
    /// reply.
    /// </summary>
    private async Task LoseRepliesAsync(RedisNode primary)
    {
        await using var connection = primary.Address.Link(redis.Topology.Options.Login, redis.Topology.Options.Tls);
        for (var i = 0; i < 10; i++)
        {
            await Task.Delay(_random.Next(100, 300));
            redis[primary].Freeze();
            await Task.Delay(30);
            var closing = connection.ExecuteAsync(CancellationToken.None, "CLIENT", "KILL", "TYPE", "normal");
            redis[primary].Thaw();
            await closing;
        }
    }

    private async Task FailOverAsync()
    {
        var sentinel = redis.Topology.Sentinels[_random.Next(redis.Topology.Sentinels.Count)];
        var options = ConfigurationOptions.Parse(redis.Topology.ConnectionStringOf(sentinel));
        options.CommandMap = CommandMap.Sentinel;
        options.TieBreaker = "";
        options.ServiceName = null;
        await using var connection = await ConnectionMultiplexer.ConnectAsync(options);
        // Sentinel rejects a failover that is requested too soon after the previous one.
        await Eventually.HoldsAsync(
            () => connection.GetServers()[0].SentinelFailoverAsync(redis.Topology.Options.ServiceName), "Sentinel starts a failover");
    }
}
