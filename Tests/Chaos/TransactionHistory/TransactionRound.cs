using AspireRedis.Chaos.LockHistory.Faults;
using AspireRedis.LocalServers;
using AspireRedis.Puppet.Banking;
using AspireRedis.Puppet.Contending;
using AspireRedis.Topology;

namespace AspireRedis.Chaos.TransactionHistory;

/// <summary>Runs four bank processes on a Sentinel deployment, injects faults into both, and checks the history.</summary>
/// <param name="Seed">The random seed for the faults and the transactions.</param>
/// <param name="Faults">The faults of Redis. Each happens once, in random order. Meanwhile, processes are killed and suspended.</param>
/// <param name="Defect">The defect of the processes' storage.</param>
internal sealed record TransactionRound(int Seed, IReadOnlyList<RedisFaultKind> Faults, StorageDefect Defect = StorageDefect.None)
{
    private const int Processes = 4;

    public static IReadOnlyList<RedisFaultKind> AllFaults { get; } =
    [
        RedisFaultKind.LoseReplies, RedisFaultKind.LoseReplies, RedisFaultKind.LoseWrites, RedisFaultKind.LoseWrites, RedisFaultKind.Kill,
        RedisFaultKind.Freeze, RedisFaultKind.Failover, RedisFaultKind.Pause, RedisFaultKind.KillReplica,
    ];

    /// <summary>Gets the time that two of three suspensions exceed. The default is the TTL of the records' locks.</summary>
    public TimeSpan FreezeTime { get; init; } = TimeSpan.FromSeconds(3);

    /// <param name="directory">An empty directory for the histories, and for the logs and data of Redis.</param>
    /// <param name="say">The action that prints the result.</param>
    /// <param name="cancellationToken">The token that ends the faults early.</param>
    public async Task<TransactionVerdict> RunAsync(string directory, Action<string> say, CancellationToken cancellationToken = default)
    {
        await using var redis = await LocalRedis.StartAsync(
            RedisTopology.Create(new()), Path.Combine(directory, "redis"), cancellationToken: cancellationToken);
        using var log = new HistoryLog(Path.Combine(directory, "faults.jsonl"), process: null);
        var (history, seeds) = (new LiveHistory(directory), new Random(Seed));
        var slots = Enumerable.Range(1, Processes).Select(n => new ClientSlot(n, "bank", name =>
            [name, Path.Combine(directory, $"{name}.jsonl"), redis.Topology.ConnectionString, $"{Defect}", $"{unchecked((Seed * 31) + n)}"],
            directory)).ToArray();
        var redisFaults = new RedisFaults(redis, Faults, slots, history, log, seeds.Next());
        // Each injector handles half of the processes, so that two processes can be down at the same time.
        var clientFaults = slots.Chunk(Processes / 2)
            .Select(own => new ClientFaults(own, history, log, FreezeTime, seeds.Next()) { AimsAtLeases = false }).ToArray();
        try
        {
            await Task.WhenAll(slots.Select(slot => slot.StartAsync(history, cancellationToken)));
            using var over = new CancellationTokenSource();
            var injecting = redisFaults.RunAsync(cancellationToken, Faults.Count);
            await Task.WhenAll([injecting, injecting.ContinueWith(_ => over.Cancel(), TaskScheduler.Default),
                .. clientFaults.Select(faults => faults.RunAsync(over.Token))]);
            if (Array.Exists(await Task.WhenAll(slots.Select(slot => slot.Process.StopAsync(null, cancellationToken))), code => code != 0))
            {
                throw new InvalidOperationException($"A process has crashed:\n{string.Concat(slots.Select(slot => slot.Process.Output))}");
            }
        }
        finally
        {
            foreach (var slot in slots)
            {
                await slot.DisposeAsync();
            }
        }

        // This instance handles the remaining events.
        await using var bank = await Bank.StartAsync(redis.Topology.ConnectionString, Defect, log);
        var verdict = TransactionChecker.Check(history.Events, await Ledger.ReadAsync(bank));
        say($"Seed {Seed}: {clientFaults.Sum(f => f.Kills)} kills, {clientFaults.Sum(f => f.Freezes)} freezes, "
            + $"{history.Events.Count(e => e is { Kind: HistoryEventKind.Complete, Detail: not null })} failovers; "
            + $"Redis: {string.Join(' ', redisFaults.Made)}");
        say($"  {verdict.Transfers} transfers, {verdict.Audits} audits, {verdict.Refused} refused, {verdict.Unknown} unknown "
            + $"({verdict.Lost} lost in a failover), {verdict.Violations.Count} violations");
        foreach (var (rule, what) in verdict.Violations.GroupBy(violation => violation.Rule).SelectMany(same => same.Take(3)))
        {
            say($"  {rule}: {what}");
        }
        return verdict;
    }
}
