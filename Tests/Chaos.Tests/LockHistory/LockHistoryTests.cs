using System.Globalization;
using AspireRedis.Chaos.LockHistory.Faults;
using AspireRedis.Chaos.LockHistory.Running;

namespace AspireRedis.Chaos.Tests.LockHistory;

/// <summary>
/// Tests the library's leases under faults. To repeat a run, set <c>LOCK_HISTORY_SEED</c>. For a longer run, set
/// <c>LOCK_HISTORY_MINUTES</c>, or use the <c>lock-history</c> command in <c>Tests/Chaos</c>, which also reports progress.
/// </summary>
[Collection(WholeMachineCollection.Name)]
public sealed class LockHistoryTests(ITestOutputHelper output)
{
    private const int Judged = 50;

    [Fact]
    public async Task Leases_on_one_server_pass_a_short_randomized_fault_test()
    {
        var result = await Campaign.RunAsync(LockSystem.Alone, Random.Shared.Next(), TimeSpan.FromSeconds(4), output.WriteLine);
        Assert.Empty(result.Verdict.Violations.Select(v => v.What));
        Assert.True(result.Acquired > 0 && result.ClientFreezes + result.ClientKills > 0, "No client acquired a lease, or no client was suspended or killed.");
    }

    [Fact]
    [Trait("Speed", "Long")]
    public Task Leases_on_one_persistent_server_pass_a_randomized_fault_test()
        => HoldsAsync(LockSystem.Alone, TimeSpan.FromSeconds(15));

    [Fact]
    [Trait("Speed", "Long")]
    public Task Leases_on_a_Sentinel_deployment_pass_a_randomized_fault_test()
        => HoldsAsync(LockSystem.Sentinel, TimeSpan.FromSeconds(30));

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Default_leases_never_have_two_holders_when_the_primary_is_cut_off()
    {
        var system = LockSystem.Sentinel with { Faults = [RedisFaultKind.CutOffPrimary] };
        var result = await Campaign.RunAsync(system, Random.Shared.Next(), TimeSpan.FromSeconds(15), output.WriteLine);
        Assert.Empty(result.Verdict.Violations.Select(v => v.What));
        Assert.True(result.Acquired > 0 && result.Failovers > 0, "No client acquired a lease, or there was no failover.");
    }

    [Fact]
    [Trait("Speed", "Long")]
    public Task Leases_at_level_Memory_pass_a_randomized_fault_test()
        => HoldsAsync(LockSystem.Memory, TimeSpan.FromSeconds(30));

    [Fact]
    [Trait("Speed", "Long")]
    public Task Durable_leases_pass_a_randomized_fault_test_while_Sentinels_are_replaced()
        => HoldsAsync(LockSystem.Durable, TimeSpan.FromSeconds(15));

    [Fact]
    [Trait("Speed", "Long")]
    public Task Redlock_on_five_nodes_passes_a_randomized_fault_test()
        => HoldsAsync(LockSystem.Redlock, TimeSpan.FromSeconds(15));

    private async Task HoldsAsync(LockSystem system, TimeSpan time)
    {
        var seed = Environment.GetEnvironmentVariable("LOCK_HISTORY_SEED") is { Length: > 0 } given
            ? int.Parse(given, CultureInfo.InvariantCulture)
            : Random.Shared.Next();
        output.WriteLine($"LOCK_HISTORY_SEED={seed}");
        var results = new List<RoundResult>();
        if (Environment.GetEnvironmentVariable("LOCK_HISTORY_MINUTES") is { Length: > 0 } minutes)
        {
            results.AddRange(await Campaign.RunAsync([system], seed,
                TimeSpan.FromMinutes(double.Parse(minutes, CultureInfo.InvariantCulture)), output.WriteLine));
        }
        else
        {
            // Repeats the run, because on a busy machine, only a few waiters can be checked for FIFO order.
            do
            {
                results.Add(await Campaign.RunAsync(system, seed + results.Count, time, output.WriteLine));
            }
            while (system.Checks.Fair && results.Sum(r => r.Verdict.WaitersJudged) <= Judged && results.Count < 3);
        }
        Assert.All(results, r => Assert.Empty(r.Verdict.Violations.Select(v => v.What)));
        // A run without violations is meaningful only if there were leases, faults and waiters.
        Assert.True(results.Sum(r => r.Acquired) > 100, "The clients acquired too few leases.");
        Assert.True(results.Sum(r => r.ClientKills) > 0 && results.Sum(r => r.ClientFreezes) > 0, "No client was killed, or no client was suspended.");
        Assert.True(results.Sum(r => r.RedisFaults.Count) > 0, "There were no Redis faults.");
        Assert.True(!system.Checks.Fair || results.Sum(r => r.Verdict.WaitersJudged) > Judged, "Too few waiters could be checked for FIFO order.");
        if (system.Faults.Contains(RedisFaultKind.Kill) && system.Redis.Sentinels > 0)
        {
            Assert.True(results.Sum(r => r.Failovers) > 0, "There was no failover.");
        }
    }
}
