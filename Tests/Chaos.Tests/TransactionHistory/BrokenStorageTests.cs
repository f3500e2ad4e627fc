using AspireRedis.Chaos.LockHistory.Faults;
using AspireRedis.Chaos.TransactionHistory;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.Puppet.Banking;
using AspireRedis.Puppet.Contending;

namespace AspireRedis.Chaos.Tests.TransactionHistory;

/// <summary>Runs scripted schedules, in which the checker must reject a broken storage and accept the real one.</summary>
[Collection(WholeMachineCollection.Name)]
public sealed class BrokenStorageTests
{
    private static readonly BankCall s_call = new(TimeSpan.FromMinutes(5));

    [Theory]
    [InlineData(StorageDefect.None, "")]
    [InlineData(StorageDefect.UncheckedReads, "Totals SerialOrder Reads")]
    public Task Checker_detects_a_storage_that_does_not_validate_reads_at_commit(StorageDefect defect, string broken)
        => CheckAsync(new() { Replicas = 0, Sentinels = 0 }, defect, broken, async (_, one, other) =>
        {
            await InterruptAsync(one.AuditAsync, () => other.TransferAsync(0, 1, 100, s_call));
            await InterruptAsync(call => one.TransferAsync(0, 2, 10, call), () => other.TransferAsync(0, 3, 50, s_call));
        });

    [Theory]
    [InlineData(StorageDefect.None, "")]
    [InlineData(StorageDefect.CounterVersions, "Totals SerialOrder")]
    public Task Checker_detects_version_numbers_that_are_reused_after_a_failover(StorageDefect defect, string broken)
        => CheckAsync(new(), defect, broken, async (servers, one, other) =>
        {
            await other.TransferAsync(0, 1, 1, s_call);
            await WaitForReplicasAsync(other);
            await RedisFaults.CutOffReplicasAsync(servers.Server);
            Assert.Equal(HistoryEventKind.NotDurable, await other.TransferAsync(0, 1, 100, s_call));

            await InterruptAsync(call => one.TransferAsync(0, 2, 10, call), async () =>
            {
                servers.Server.Kill();
                await servers.Redis.WaitForPrimaryOtherThanAsync(servers.Redis.Topology.Primary);
                await WaitForReplicasAsync(other);
                // A counter now returns to the version of the lost write, but the balance is another one.
                await other.TransferAsync(0, 3, 50, s_call);
            });
        });

    private static Task WaitForReplicasAsync(Bank bank)
        => Eventually.TrueAsync(async () => await bank.AuditAsync(s_call) == HistoryEventKind.Committed, "the replicas acknowledge");

    /// <summary>Runs <paramref name="meanwhile"/> once, after the transaction's first read.</summary>
    private static async Task InterruptAsync(Func<BankCall, Task> transaction, Func<Task> meanwhile)
    {
        var (hasRead, resume) = (new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously), new TaskCompletionSource());
        var running = transaction(s_call with { AfterFirstRead = () => hasRead.TrySetResult() ? resume.Task : Task.CompletedTask });
        await hasRead.Task.WaitAsync(Eventually.DefaultBound);
        await meanwhile();
        resume.SetResult();
        await running;
    }

    private static async Task CheckAsync(
        RedisTopologyOptions topology, StorageDefect defect, string broken, Func<OwnServers, Bank, Bank, Task> schedule)
    {
        using var directory = new TemporaryDirectory();
        using var log = new HistoryLog(Path.Combine(directory.Path, "bank.jsonl"), "bank");
        await using var servers = await OwnServers.StartAsync(topology);
        await using var one = await Bank.StartAsync(servers.ConnectionString, defect, log);
        await using var other = await Bank.StartAsync(servers.ConnectionString, defect, log);

        await schedule(servers, one, other);

        var verdict = TransactionChecker.Check(new LiveHistory(directory.Path).Events, await Ledger.ReadAsync(one));
        // A broken storage can also damage the statements, depending on the timing of the handlers.
        var rules = verdict.Violations.Select(v => v.Rule).Where(rule => defect == StorageDefect.None || rule != TransactionRule.Handlers);
        Assert.Equal(broken, string.Join(' ', rules.Distinct().Order()));
    }
}
