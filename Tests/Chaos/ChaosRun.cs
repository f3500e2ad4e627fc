using AspireRedis.Chaos.Checking;
using AspireRedis.Chaos.Faults;
using AspireRedis.Chaos.Load;
using AspireRedis.Chaos.Shop;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Chaos;

/// <summary>Starts the shop, simulates customers, injects one fault after another, and finally checks the stored data.</summary>
internal sealed class ChaosRun(
    ShopUnderTest shop, IReadOnlyList<Fault> plan, int seed, int rate, IChaosProgress progress, TimeSpan interval, IRunWatch? watch)
{
    private static readonly TimeSpan s_calm = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_warmUp = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_warmUpBound = TimeSpan.FromMinutes(2);
    private static readonly TimeSpan s_prompt = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan s_look = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan s_settleBound = TimeSpan.FromSeconds(180);

    private readonly TimeProvider _clock = TimeProvider.System;
    private readonly History _history = new(TimeProvider.System);
    private readonly Assortment _assortment = new(plan.Count + 1, rate, interval);
    private readonly List<FaultRecord> _faults = [];
    private readonly List<Violation> _violations = [];
    private readonly HashSet<string> _refused = [];

    /// <param name="plan">The faults to inject.</param>
    /// <param name="seed">The random seed for the purchases.</param>
    /// <param name="rate">The number of new customers per second.</param>
    /// <param name="durability">The durability level of the services.</param>
    /// <param name="partitions">The number of partitions of the shop's keys.</param>
    /// <param name="topology">The topology of the Redis servers.</param>
    /// <param name="directory">The directory for data, logs and emails. The run does not delete it.</param>
    /// <param name="progress">Receives progress reports.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests. Cancellation stops all started processes.</param>
    /// <param name="interval">
    /// The minimum interval from the start of one fault to the start of the next. The next fault also waits until the shop has recovered.
    /// </param>
    /// <param name="watch">An optional observer that measures the shop during the run.</param>
    /// <param name="fsync">The setting <c>appendfsync</c> of the servers.</param>
    /// <exception cref="TimeoutException">The shop did not start in time.</exception>
    public static async Task<ChaosResult> RunAsync(
        IReadOnlyList<Fault> plan, int seed, int rate, Durability durability, int partitions, ShopTopology topology, string directory,
        IChaosProgress progress, CancellationToken cancellationToken, TimeSpan interval = default, IRunWatch? watch = null,
        AppendFsync fsync = AppendFsync.Always)
    {
        // These faults need a second replica that can take over.
        var needsTwo = plan.Any(fault => fault.Kind
            is FaultKind.SplitNetwork or FaultKind.SplitThenKillPrimary or FaultKind.FailOverTwice or FaultKind.FailOverTwiceAndReturn);
        await using var shop = await ShopUnderTest.StartAsync(
            directory, durability, partitions, topology, replicasPerShard: needsTwo ? 2 : 1, fsync, cancellationToken);
        return await new ChaosRun(shop, plan, seed, rate, progress, interval, watch).RunAsync(cancellationToken);
    }

    private async Task<ChaosResult> RunAsync(CancellationToken cancellationToken)
    {
        using (var inventory = ShopKeys.NewClient(shop.Inventory[0].Address))
        {
            await _assortment.PutAsync(inventory, cancellationToken);
        }
        // For planned restarts, simulates a load balancer that uses only ready instances. For faults, customers send requests to all
        // instances.
        var isPlanned = plan.All(f => f.Kind is FaultKind.RollServices or FaultKind.RollServers);
        await using var readiness = isPlanned ? new Readiness(shop.Orders) : null;
        using var customers = new Customers([.. shop.Orders.Select(o => o.Address)], _assortment, _history, seed, rate, readiness);
        using var closing = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var begin = _clock.GetUtcNow();
        var buying = customers.RunAsync(closing.Token);
        await WarmUpAsync(cancellationToken);
        if (watch is not null)
        {
            await watch.BeginAsync(shop, () => _history.Acknowledged, cancellationToken);
        }
        // With an observer, the run continues after a violation, because the observer measures trends over the entire run.
        for (var i = 0; i < plan.Count && (_violations.Count == 0 || watch is not null); i++)
        {
            _assortment.Show(i + 1);
            var next = _clock.GetUtcNow() + interval;
            if (watch is not null)
            {
                await watch.CalmAsync(cancellationToken);
            }
            await DoAsync(i, cancellationToken);
            if (next - _clock.GetUtcNow() is { Ticks: > 0 } calm)
            {
                await Task.Delay(calm, cancellationToken);
            }
        }
        await closing.CancelAsync();
        await buying.WaitAsync(cancellationToken);
        var end = _clock.GetUtcNow();
        progress.Settling();
        var counters = await shop.EndCountingAsync();
        var seen = await SettleAsync(cancellationToken) with { Counters = counters };
        if (watch is not null)
        {
            await watch.SettledAsync(cancellationToken);
        }
        _violations.AddRange(Checker.Check(seen));
        _violations.AddRange(_refused.Select(r => new Violation(ViolationKind.RightMissing, r)));
        var crashes = shop.Services.Select(s => s.Crash).Concat(shop.CounterClients.Select(c => c.Crash));
        _violations.AddRange(crashes.OfType<string>().Select(c => new Violation(ViolationKind.Crash, c)));
        return new ChaosResult(begin, end, _faults, _history.Acknowledgements, _history.Answers, seen, _violations);
    }

    /// <summary>
    /// Waits until response times are normal. At startup, JIT compilation slows down requests, and the results would attribute the delay to
    /// the first fault.
    /// </summary>
    private async Task WarmUpAsync(CancellationToken cancellationToken)
    {
        var bound = _clock.GetUtcNow() + s_warmUpBound;
        do
        {
            await Task.Delay(s_warmUp, cancellationToken);
        }
        while (_clock.GetUtcNow() < bound && !IsWarm());
    }

    private bool IsWarm()
    {
        var answers = _history.AnswersSince(_clock.GetUtcNow() - s_warmUp).ToList();
        var arrivals = rate * s_warmUp.TotalSeconds;

        // A very slow shop has no slow answers yet, because the first requests are still running.
        return answers.Count >= arrivals / 2 && answers.All(answer => answer.Took <= s_prompt);
    }

    private async Task DoAsync(int number, CancellationToken cancellationToken)
    {
        var target = "";
        var removedBefore = shop.RemovedBytes;
        var begin = _clock.GetUtcNow();
        var end = begin;
        DateTimeOffset? whole = null;
        try
        {
            await FaultInjector.Of(shop, UntilOrdersAreTakenAsync).InjectAsync(
                plan[number],
                name =>
                {
                    target = name;
                    progress.Begun(number, plan[number], name);
                },
                cancellationToken);
            end = _clock.GetUtcNow();
            await shop.WaitUntilWholeAsync(cancellationToken);
            await UntilOrdersAreTakenAsync(end, cancellationToken);
            whole = _clock.GetUtcNow();
            await shop.UntilCountingAsync(cancellationToken);
        }
        catch (TimeoutException e)
        {
            _violations.Add(new Violation(ViolationKind.NotRecovered, $"after {plan[number].Kind} of {target}: {e.Message}"));
        }
        await shop.StopLateCountersAsync();
        var answers = _history.AnswersSince(begin).ToList();
        var record = new FaultRecord(plan[number], target, begin, end, whole, _history.LongestSilence(begin, _clock.GetUtcNow()))
        {
            RemovedBytes = shop.RemovedBytes - removedBefore,
            Failed = answers.Count(a => a.Failed),
            LongestAnswer = answers.Select(a => a.Took).DefaultIfEmpty().Max(),
        };
        _faults.Add(record);
        progress.Ended(number, record, _history.Acknowledged);
        // Reads the ACL logs after each fault, because a server's log is lost if the next fault kills the server.
        _refused.UnionWith(await RefusedCommands.OfAsync(shop.Servers.Processes.Values));
        await Task.Delay(s_calm, cancellationToken);
    }

    private async Task UntilOrdersAreTakenAsync(DateTimeOffset since, CancellationToken cancellationToken)
    {
        var bound = _clock.GetUtcNow() + ShopUnderTest.RecoveryBound;
        while (shop.Orders.FirstOrDefault(o => !_history.HasAccepted(o.Address, since)) is { } silent)
        {
            if (_clock.GetUtcNow() > bound)
            {
                throw new TimeoutException($"{silent.Name} has not accepted an order for {ShopUnderTest.RecoveryBound.TotalSeconds} s.");
            }
            await Task.Delay(s_look, cancellationToken);
        }
    }

    private async Task<Observations> SettleAsync(CancellationToken cancellationToken)
    {
        await using var reader = await StateReader.ConnectAsync(
            ConfigurationOptions.Parse(await shop.Servers.DirectConnectionStringAsync(cancellationToken)), shop.Partitions);
        var bound = _clock.GetUtcNow() + s_settleBound;
        while (await reader.UnsettledAsync() is { } unsettled)
        {
            if (_clock.GetUtcNow() > bound)
            {
                _violations.Add(new Violation(ViolationKind.NotSettled, unsettled));
                break;
            }
            await Task.Delay(s_look, cancellationToken);
        }
        return new Observations(
            _history.Purchases, await reader.OrdersAsync(), await reader.ProductsAsync(_assortment.Initial), await reader.HeldAsync(),
            await StateReader.MailsAsync(shop.MailDirectory));
    }
}
