using System.Diagnostics;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Regions.Tests.Operations;

/// <summary>Tests planned switches of the active region.</summary>
[Trait("Speed", "Long")]
public sealed class SwitchTests : IAsyncLifetime
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(60);

    private TwoRegions? _regions;

    private TwoRegions Regions => _regions!;

    public async ValueTask InitializeAsync() => _regions = await TwoRegions.StartAsync(TimeSpan.FromMilliseconds(40));

    public async ValueTask DisposeAsync() => await Regions.DisposeAsync();

    [Fact]
    public async Task Region_switches_in_both_directions_lose_nothing_and_pause_writes_only_briefly()
    {
        await Regions.StartAgentAsync(TwoRegions.A);
        await Regions.StartAgentAsync(TwoRegions.B);
        await Regions.UntilAttachedAsync();
        var clients = new[] { await Regions.ConnectAsync(TwoRegions.A), await Regions.ConnectAsync(TwoRegions.B) };
        await Eventually.HoldsAsync(() => clients[0].WriteAsync(), "region A accepts writes", s_bound);
        var operation = Regions.CreateOperator(TwoRegions.A);
        Assert.Contains("already active", (await RefusedAsync(() => operation.SwitchAsync(TwoRegions.A))).Message,
            StringComparison.Ordinal);
        await Assert.ThrowsAsync<ArgumentException>(() => operation.SwitchAsync("c"));

        using var ending = new CancellationTokenSource();
        var leases = clients.Select(c => new RedisLeaseProvider(c.Redis)).ToList();
        var longest = TimeSpan.Zero;
        var other = new List<Exception>();
        var writing = Task.Run(async () =>
        {
            var (at, active) = (Stopwatch.GetTimestamp(), 0);
            while (!ending.IsCancellationRequested)
            {
                try
                {
                    await clients[active].WriteAsync();
                    var gap = Stopwatch.GetElapsedTime(at);
                    longest = gap > longest ? gap : longest;
                    at = Stopwatch.GetTimestamp();
                }
                catch (RegionNotActiveException e)
                {
                    active = e.ActiveRegion == "b" ? 1 : 0;
                    await Task.Delay(5);
                }
                catch (Exception e)
                {
                    other.Add(e);
                }
            }
        });
        var longestLease = TimeSpan.Zero;
        var leasing = Enumerable.Range(0, 12).Select(n => Task.Run(async () =>
        {
            var (at, active) = (Stopwatch.GetTimestamp(), 0);
            while (!ending.IsCancellationRequested)
            {
                try
                {
                    // The TTL is much longer than a switch, so a lease that was not released would cause a visible gap.
                    await using var lease = await leases[active].TryAcquireAsync($"leased:{n}", new LeaseOptions { Ttl = s_bound });
                    if (lease is not null)
                    {
                        Without(at);
                        at = Stopwatch.GetTimestamp();
                    }
                    await Task.Delay(20);
                }
                catch (Exception e)
                {
                    active = e is RegionNotActiveException refused ? refused.ActiveRegion == "b" ? 1 : 0 : active;
                    await Task.Delay(5);
                }
            }
            // Also counts a gap at the end.
            Without(at);
        })).ToList();
        var held = new List<double>();
        for (var i = 0; i < 4; i++)
        {
            var (from, to) = i % 2 == 0 ? (TwoRegions.A, TwoRegions.B) : (TwoRegions.B, TwoRegions.A);
            var result = await operation.SwitchAsync(to);
            held.Add(result.Held.TotalMilliseconds);
            await Regions.UntilAttachedAsync(active: to, standby: from);
            var status = await operation.StatusAsync();
            Assert.Equal(3, status.Regions.First(r => r.Name == to).SentinelsMonitoring);
            Assert.Equal((to, result.Epoch, to), (status.ActiveRegion, status.Epoch, status.LeaseHolder));
            Assert.Equal(0, status.Regions.First(r => r.Name == from).SentinelsMonitoring);
        }
        await ending.CancelAsync();
        await writing;
        await Task.WhenAll(leasing);
        Console.WriteLine($"Longest time without a lease: {longestLease.TotalMilliseconds:0} ms");
        Console.WriteLine($"Writes delayed for {string.Join(", ", held.Select(h => $"{h:0}"))} ms; longest time without a write: {longest.TotalMilliseconds:0} ms; "
            + $"{clients[0].Acknowledged.Count} and {clients[1].Acknowledged.Count} writes, {other.Count} other failures");
        Assert.Empty(clients.SelectMany(c => c.Acknowledged).Except(await clients[0].ReadAsync()));
        Assert.All(clients, c => Assert.NotEmpty(c.Acknowledged));
        Assert.All(other, e => Assert.NotEqual(RedisFailureKind.Final, RedisFailure.Of(e)));
        Assert.InRange(longestLease, TimeSpan.Zero, s_bound / 2);

        void Without(long since)
        {
            lock (leases)
            {
                var gap = Stopwatch.GetElapsedTime(since);
                longestLease = gap > longestLease ? gap : longestLease;
            }
        }
    }

    [Fact]
    public async Task Client_resumes_writing_when_its_demoted_primary_is_promoted_again()
    {
        await Regions.StartAgentAsync(TwoRegions.A);
        await Regions.StartAgentAsync(TwoRegions.B);
        await Regions.UntilAttachedAsync();
        var a = await Regions.ConnectAsync(TwoRegions.A);
        await Eventually.HoldsAsync(() => a.WriteAsync(), "region A accepts writes", s_bound);
        var operation = Regions.CreateOperator(TwoRegions.B);
        await operation.SwitchAsync(TwoRegions.B);
        await Regions.UntilAttachedAsync(TwoRegions.B, TwoRegions.A);
        // StackExchange.Redis does this once a minute.
        await a.Redis.Primaries[0].Connection.ConfigureAsync();
        Assert.All(a.Redis.Primaries[0].Connection.GetServers(), s => Assert.True(s.IsReplica));

        await Eventually.HoldsAsync(() => operation.SwitchAsync(TwoRegions.A), "the operator can switch back", s_bound);
        await Eventually.HoldsAsync(() => a.WriteAsync(), "region A accepts writes again", s_bound / 2);
    }

    [Fact]
    public async Task Standby_consumers_read_nothing_until_a_switch_activates_their_region()
    {
        await Regions.StartAgentAsync(TwoRegions.A);
        await Regions.StartAgentAsync(TwoRegions.B);
        await Regions.UntilAttachedAsync();
        var (logOfA, logOfB) = (new LogLines(), new LogLines());
        var (a, b) = (await Regions.ConnectAsync(TwoRegions.A, logOfA), await Regions.ConnectAsync(TwoRegions.B, logOfB));
        await using var inA = new ConsumingService(a, logOfA);
        await using var inB = new ConsumingService(b, logOfB);
        await Eventually.HoldsAsync(() => inA.AppendAsync(1), "region A accepts events", s_bound);
        await inA.AppendAsync(9);
        await Eventually.TrueAsync(() => inA.Handled.Count == 10, "region A handles the events");
        Assert.Empty(inB.Handled);
        await Assert.ThrowsAsync<RegionNotActiveException>(() => inB.AppendAsync(1));

        // A handler is running in region A when A becomes the standby.
        inA.Hold();
        await inA.AppendAsync(1);
        await inA.Waiting.Task.WaitAsync(s_bound);
        await Regions.CreateOperator(TwoRegions.A).SwitchAsync(TwoRegions.B);
        inA.Release();
        var switched = Stopwatch.StartNew();
        await Eventually.HoldsAsync(() => inB.AppendAsync(1), "region B accepts events", s_bound);
        var accepted = switched.Elapsed;
        await Eventually.TrueAsync(() => !inB.Handled.IsEmpty, "region B handles the event");
        Console.WriteLine($"After the switch: first event accepted after {accepted.TotalMilliseconds:0} ms, handled after "
            + $"{switched.ElapsedMilliseconds} ms");
        await inB.AppendAsync(20);
        await Eventually.TrueAsync(() => inB.Handled.Count == 22, "region B handles the new events, and the event that region A had started to handle");
        Assert.Equal(10, inA.Handled.Count);
        await Assert.ThrowsAsync<RegionNotActiveException>(() => inA.AppendAsync(1));

        // Each process logs each change once. It does not log exceptions for calls that were rejected because of the change.
        Assert.Equal([("Region b does not accept writes", LogLevel.Information), ("Region b accepts writes", LogLevel.Information)],
            ChangesIn(logOfB));
        Assert.Equal(("Region a does not accept writes", LogLevel.Information), ChangesIn(logOfA)[^1]);
        Assert.DoesNotContain(logOfA.Lines.Concat(logOfB.Lines),
            l => l.Exception is not null && $"{l.Exception}".Contains(nameof(RegionNotActiveException), StringComparison.Ordinal));

        static List<(string What, LogLevel Level)> ChangesIn(LogLines log) => [.. log.Lines
            .Where(l => l.Category == typeof(RegionMonitor).FullName && l.Level > LogLevel.Debug)
            .Select(l => (l.Text.Split(';')[0], l.Level))];
    }

    [Fact]
    public async Task Region_switch_keeps_leases_held_except_those_used_only_for_fencing()
    {
        await Regions.StartAgentAsync(TwoRegions.A);
        await Regions.StartAgentAsync(TwoRegions.B);
        await Regions.UntilAttachedAsync();
        var a = await Regions.ConnectAsync(TwoRegions.A);
        var b = await Regions.ConnectAsync(TwoRegions.B);
        await Eventually.HoldsAsync(() => a.WriteAsync(), "region A accepts writes", s_bound);
        await using var inA = new RedisLeaseProvider(a.Redis);
        await using var inB = new RedisLeaseProvider(b.Redis);
        var fenced = new LeaseOptions { Ttl = TimeSpan.FromMinutes(2), WaitTimeout = s_bound, OnlyFencedWrites = true };
        var held = await inA.AcquireAsync("fenced", fenced);
        var heldToo = await inA.AcquireAsync("any", fenced with { OnlyFencedWrites = false });
        using var ending = new CancellationTokenSource();
        var waiting = inA.TryAcquireAsync("fenced", fenced, ending.Token);
        await Eventually.TrueAsync(
            async () => (await new LeaseInspector(a.Redis).DescribeAsync("fenced")).Waiting == 1, "another client waits for the lease", s_bound);

        await Regions.CreateOperator(TwoRegions.A).SwitchAsync(TwoRegions.B);
        await Eventually.HoldsAsync(() => b.WriteAsync(), "region B accepts writes", s_bound);
        var since = Stopwatch.GetTimestamp();
        await using var next = await inB.AcquireAsync("fenced", fenced);
        Assert.InRange(Stopwatch.GetElapsedTime(since), TimeSpan.Zero, s_bound);
        Assert.True(next.FencingToken > held.FencingToken);
        // A client in region B now holds the lease, so a second caller must not acquire it.
        Assert.Null(await inB.TryAcquireAsync("fenced", fenced with { WaitTimeout = TimeSpan.Zero }));
        Assert.Null(await inB.TryAcquireAsync("any", fenced with { WaitTimeout = TimeSpan.FromSeconds(1) }));
        await ending.CancelAsync();
        await Assert.ThrowsAnyAsync<Exception>(() => waiting);
        await held.DisposeAsync();
        await heldToo.DisposeAsync();
    }

    [Fact]
    public async Task Region_switch_rolls_back_if_the_standby_lags_and_only_one_runs_at_a_time()
    {
        await Regions.StartAgentAsync(TwoRegions.A);
        await Regions.StartAgentAsync(TwoRegions.B);
        await Regions.UntilAttachedAsync();
        var a = await Regions.ConnectAsync(TwoRegions.A);
        await Eventually.HoldsAsync(() => a.WriteAsync(), "region A accepts writes", s_bound);
        var epoch = a.Monitor.Current!.Epoch;
        using var ending = new CancellationTokenSource();
        var writing = a.WriteUntilAsync(ending.Token);

        // The standby's main replica responds to the operator, but receives no data from A's primary.
        var operation = Regions.CreateOperator(TwoRegions.A);
        var second = Regions.CreateOperator(TwoRegions.A);
        await Task.WhenAll(operation.StatusAsync(), second.StatusAsync());
        Regions.CutWayTo(TwoRegions.A, true);
        var refused = await RefusedAsync(() => operation.SwitchAsync(TwoRegions.B));
        Assert.False(refused.IsChanged);
        Assert.Contains("did not catch up", refused.Message, StringComparison.Ordinal);
        Regions.CutWayTo(TwoRegions.A, false);
        var count = a.Acknowledged.Count;
        await Eventually.TrueAsync(() => a.Acknowledged.Count > count, "new writes are accepted");
        await Eventually.TrueAsync(() => a.Monitor.Current!.Epoch > epoch + 1, "region A has a new epoch");
        await Eventually.TrueAsync(async () => (await second.StatusAsync()).Regions.First(r => r.Name == "a").SentinelsMonitoring == 3,
            "the Sentinels monitor A again");
        await Regions.UntilAttachedAsync();

        var both = await Task.WhenAll(TryAsync(operation), TryAsync(second));
        Assert.Single(both, e => e is null);
        Assert.Contains(both, e => e is RegionException { IsChanged: false });
        await ending.CancelAsync();
        await writing;
        var b = await Regions.ConnectAsync(TwoRegions.B);
        await Eventually.HoldsAsync(() => b.WriteAsync(), "region B accepts writes", s_bound);
        Assert.Empty(a.Acknowledged.Except(await b.ReadAsync()));

        static async Task<Exception?> TryAsync(RegionOperator operation)
        {
            try
            {
                await operation.SwitchAsync(TwoRegions.B);
                return null;
            }
            catch (Exception e)
            {
                return e;
            }
        }
    }

    [Fact]
    public async Task Region_switch_tolerates_the_loss_of_a_primary_and_a_witness_node()
    {
        await Regions.StartAgentAsync(TwoRegions.A);
        await Regions.StartAgentAsync(TwoRegions.B);
        await Regions.UntilAttachedAsync();
        var a = await Regions.ConnectAsync(TwoRegions.A);
        await Eventually.HoldsAsync(() => a.WriteAsync(Durability.Replica), "region A accepts writes", s_bound);
        await a.WriteAsync(20, Durability.Replica);
        Regions.Witnesses.Processes.Values.First().Kill();

        // A's writes are paused and its Sentinels have stopped monitoring, but the standby does not catch up.
        var operation = Regions.CreateOperator(TwoRegions.A);
        var looking = Regions.CreateOperator(TwoRegions.A);
        await Task.WhenAll(operation.StatusAsync(), looking.StatusAsync());
        Regions.CutWayTo(TwoRegions.A, true);
        var switching = operation.SwitchAsync(TwoRegions.B);
        await Eventually.TrueAsync(async () => (await looking.StatusAsync()).Regions.First(r => r.Name == "a").SentinelsMonitoring == 0,
            "the Sentinels no longer monitor region A");
        Regions[TwoRegions.A][Regions[TwoRegions.A].Topology.Primary].Kill();
        Assert.False((await RefusedAsync(() => switching)).IsChanged);
        Regions.CutWayTo(TwoRegions.A, false);

        await Eventually.HoldsAsync(() => a.WriteAsync(), "region A accepts writes on its other server", s_bound);
        Assert.Empty(a.Acknowledged.Except(await a.ReadAsync()));
        await Eventually.HoldsAsync(
            async () =>
            {
                var status = await looking.StatusAsync();
                Assert.Equal(("a", "a", 3), (status.ActiveRegion, status.LeaseHolder, status.Regions.First(r => r.Name == "a").SentinelsMonitoring));
                Assert.True(status.Regions.First(r => r.Name == "b").IsInSync, "region B is not in sync");
            },
            "everything except the killed server is in its previous state", s_bound);
    }

    private static Task<RegionException> RefusedAsync(Func<Task> operation) => Assert.ThrowsAsync<RegionException>(operation);
}
