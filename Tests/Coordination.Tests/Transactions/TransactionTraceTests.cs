using System.Diagnostics;
using AspireRedis.Coordination.Tests.Support;
using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Transactions;

public sealed class TransactionTraceTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private readonly string _name = $"t{Guid.NewGuid():N}";

    [Fact]
    public async Task Function_that_throws_fails_its_span()
    {
        await using var host = await StartAsync();
        using var root = new Activity("test").Start();
        using var telemetry = new Telemetry();

        await Assert.ThrowsAsync<FormatException>(() => host.Store.WriteAsync(_ => throw new FormatException()));

        Assert.Equal(ActivityStatusCode.Error, telemetry.SpansOf(root).Single(span => span.OperationName == "transaction").Status);
    }

    [Fact]
    public async Task Event_of_a_run_that_was_repeated_is_not_exported()
    {
        await using var host = await StartAsync();
        await using var other = await StartAsync();
        using var root = new Activity("test").Start();
        using var telemetry = new Telemetry();
        var (hasRead, hasChanged) = (new TaskCompletionSource(), new TaskCompletionSource());
        var call = host.Store.TransactAsync(async tx =>
        {
            await tx.CreditAsync("a");
            tx.Publish(new Credited("a"));
            hasRead.TrySetResult();
            await hasChanged.Task;
        });

        await hasRead.Task.WaitAsync(Eventually.DefaultBound);
        await other.Store.TransactAsync(tx => tx.CreditAsync("a"));
        hasChanged.SetResult();
        await call;

        var sends = telemetry.SpansOf(root).Where(span => span.Kind == ActivityKind.Producer);
        Assert.Equal([false, true], sends.Select(span => span.IsAllDataRequested));
    }

    [Fact]
    public async Task Wait_in_the_process_ends_when_the_wait_in_Redis_begins()
    {
        await using var host = await StartAsync();
        await using var held = await host.Leases.AcquireAsync(_name);
        using var telemetry = new Telemetry();
        var first = host.Store.WriteAsync(_ => { }, new() { Locks = [_name], Timeout = TimeSpan.FromSeconds(1) });
        using var root = new Activity("test").Start();
        var second = host.Store.WriteAsync(_ => { }, new() { Locks = [_name], Timeout = TimeSpan.FromMinutes(2) });

        await Assert.ThrowsAsync<LeaseNotAcquiredException>(() => first);

        // Otherwise, the metric would count the call as two waiters.
        await Eventually.TrueAsync(() => telemetry.OperationsOf(root).Count == 1, "the first wait of the second call ends");
        await held.DisposeAsync();
        await second;
    }

    private Task<TestHost> StartAsync() => TestHost.StartAsync(redis.ConnectionString, app => app.Named(_name));
}
