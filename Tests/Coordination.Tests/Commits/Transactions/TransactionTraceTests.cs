using System.Diagnostics;
using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Commits.Transactions;

public sealed class TransactionTraceTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private readonly string _name = $"t{Guid.NewGuid():N}";

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Span_is_marked_as_failed_when_the_transaction_throws()
    {
        await using var host = await StartAsync();
        using var root = new Activity("test").Start();
        using var telemetry = new Telemetry();

        await Assert.ThrowsAsync<FormatException>(() => host.Store.WriteAsync(_ => throw new FormatException()));

        Assert.Equal(ActivityStatusCode.Error, telemetry.SpansOf(root).Single(span => span.OperationName == "transaction").Status);
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Transaction_span_is_named_after_the_record_types_or_streams_that_it_uses()
    {
        await using var host = await StartAsync();
        using var root = new Activity("test").Start();
        using var telemetry = new Telemetry();

        await host.Store.TransactAsync(async tx =>
        {
            await tx.CreditAsync("a");
            await tx.CreditAsync("b");
            await tx.GetAsync<Named>("c");
            tx.Publish(new Credited("a"));
        });
        await host.Store.WriteAsync(tx => tx.Publish(new Credited("a")));
        await Assert.ThrowsAsync<FormatException>(() => host.Store.WriteAsync(tx =>
        {
            tx.Delete<Account>("a");
            throw new FormatException();
        }));

        Assert.Equal([$"transaction named, {_name}", $"transaction events:{_name}", $"transaction {_name}"],
            telemetry.SpansOf(root).Where(span => span.OperationName == "transaction").Select(span => span.DisplayName));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Event_span_of_a_discarded_transaction_attempt_is_not_exported()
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
    public async Task Tracing_separates_waiting_in_the_process_from_waiting_in_Redis()
    {
        await using var host = await StartAsync();
        await using var held = await host.Leases.AcquireAsync(_name);
        using var telemetry = new Telemetry();
        var first = host.Store.WriteAsync(_ => { }, new() { Locks = [_name], Timeout = TimeSpan.FromSeconds(2) });
        await Eventually.TrueAsync(() => host.Database.KeyExistsAsync(LeaseKeys.Of(_name).Queue), "the first call waits");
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
