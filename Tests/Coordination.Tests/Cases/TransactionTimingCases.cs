using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Cases;

/// <summary>Complements <see cref="TransactionCases"/> with the cases that need real time to pass.</summary>
public abstract class TransactionTimingCases(IRedisFixture redis) : TransactionTestBase(redis)
{
    [Fact]
    public async Task Transaction_waits_for_its_named_lock_and_then_releases_it()
    {
        await using var host = await StartAsync();
        var held = await host.Leases.AcquireAsync(_name, s_long);
        var timeout = await Assert.ThrowsAsync<LeaseNotAcquiredException>(() => host.Store.TransactAsync(
            tx => tx.CreditAsync("a"), new TransactionOptions { Locks = [_name], Timeout = TimeSpan.FromMilliseconds(50) }));
        using var cancelling = new CancellationTokenSource();
        var options = new TransactionOptions { Locks = [_name], Timeout = s_patient.Timeout };
        var cancelled = host.Store.TransactAsync(tx => tx.CreditAsync("a", 100), options, cancelling.Token);
        var waiting = host.Store.TransactAsync(tx => tx.CreditAsync("a"), options);

        await cancelling.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => cancelled);
        await UntilQueuedAsync(host, _name);
        await held.DisposeAsync();

        Assert.Equal((_name, 1), (timeout.Resource, await waiting));
        await using var free = await host.Leases.TryAcquireAsync(_name);
        Assert.NotNull(free);
    }

    [Fact]
    public async Task Function_that_hangs_times_out_and_frees_its_record()
    {
        await using var host = await StartAsync();
        var gate = new TaskCompletionSource();
        var hanging = host.Store.TransactAsync(async tx =>
        {
            await tx.CreditAsync("a", 100);
            await gate.Task;
        }, new TransactionOptions { Timeout = TimeSpan.FromMilliseconds(200) });

        var next = await host.Store.TransactAsync(tx => tx.CreditAsync("a"), s_patient);
        await Assert.ThrowsAsync<TransactionTimeoutException>(() => hanging);
        gate.SetResult();

        Assert.Equal((1, 2), (next, await host.Store.TransactAsync(tx => tx.CreditAsync("a"))));
    }
}
