using AspireRedis.Chaos.LockHistory.Faults;
using AspireRedis.Chaos.TransactionHistory;
using AspireRedis.Harness;
using AspireRedis.Puppet.Banking;

namespace AspireRedis.Chaos.Tests.TransactionHistory;

/// <summary>Tests transactions under random faults. For a longer run, use <c>eng/chaos transaction-history</c>.</summary>
[Collection(WholeMachineCollection.Name)]
[Trait("Speed", "Long")]
public sealed class TransactionHistoryTests(ITestOutputHelper output)
{
    private readonly int _seed = Random.Shared.Next();

    [Fact]
    public async Task Transactions_stay_serializable_when_processes_fail_and_replies_are_lost()
    {
        var verdict = await RunAsync(new(_seed, [RedisFaultKind.LoseReplies]) { FreezeTime = TimeSpan.FromMilliseconds(200) });

        Assert.Empty(verdict.Violations);
        Assert.True(verdict is { Transfers: > 0, Audits: > 0 }, $"The history is too poor: {verdict}");
    }

    [Fact]
    public async Task Transactions_stay_serializable_under_all_faults()
    {
        var verdict = await RunAsync(new(_seed, TransactionRound.AllFaults));

        Assert.Empty(verdict.Violations);
        Assert.True(verdict is { Transfers: > 100, Audits: > 0, Refused: > 0, Unknown: > 0 }, $"The history is too poor: {verdict}");
    }

    [Fact]
    public async Task Randomized_test_detects_a_storage_that_does_not_validate_reads()
    {
        var verdict = await RunAsync(new(_seed, [RedisFaultKind.LoseReplies], StorageDefect.UncheckedReads));

        Assert.Contains(verdict.Violations, violation => violation.Rule == TransactionRule.SerialOrder);
    }

    private async Task<TransactionVerdict> RunAsync(TransactionRound round)
    {
        using var directory = new TemporaryDirectory();
        return await round.RunAsync(directory.Path, output.WriteLine);
    }
}
