using AspireRedis.Chaos.LockHistory.Running;
using Xunit.Abstractions;

namespace AspireRedis.Chaos.Tests.Full.LockHistory;

/// <summary>
/// Tests the library's leases under faults. To repeat a run, set <c>LOCK_HISTORY_SEED</c>. For a longer run, set
/// <c>LOCK_HISTORY_MINUTES</c>, or use the <c>lock-history</c> command in <c>Tests/Chaos</c>, which also reports progress.
/// </summary>
[Collection(WholeMachineCollection.Name)]
public sealed class LockHistoryTests(ITestOutputHelper output)
{
    [Fact]
    public async Task Leases_on_one_server_pass_a_short_randomized_fault_test()
    {
        var result = await Campaign.RunAsync(LockSystem.Alone, Random.Shared.Next(), TimeSpan.FromSeconds(4), output.WriteLine);
        Assert.Empty(result.Verdict.Violations.Select(v => v.What));
        Assert.True(result.Acquired > 0 && result.ClientFreezes + result.ClientKills > 0, "No client acquired a lease, or no client was suspended or killed.");
    }
}
