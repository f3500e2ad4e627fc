using System.Collections.Concurrent;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

/// <summary>Tests final commits that are on the primary but not on its replicas.</summary>
public sealed class FinalCommitFaultTests
{
    [Fact]
    public async Task Commit_that_is_not_durable_takes_effect_once_if_the_handler_catches_it()
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });
        var replica = own.Redis[own.Redis.Topology.Replicas[0]];
        var first = new TaskCompletionSource<Exception?>(TaskCreationOptions.RunContinuationsAsynchronously);
        await using var host = await StartAsync(own, async (_, context) =>
        {
            if (!first.Task.IsCompleted)
            {
                replica.Freeze();
                first.SetResult(await Record.ExceptionAsync(() => context.CommitAsync(tx => tx.CreditAsync("a", 100))));
                replica.Thaw();
                return;
            }
            await context.CommitAsync(tx => tx.CreditAsync("a", 100));
        });

        await PublishAsync(host, 1);

        // The group can look idle while it exists in only one of its partitions.
        Assert.IsType<NotDurableException>(await first.Task.WaitAsync(Eventually.DefaultBound));
        await UntilHandledAsync(host);
        Assert.Equal(100, await host.Store.BalanceAsync("a"));
    }

    [Fact]
    public async Task Event_stays_pending_until_the_commit_of_its_handler_is_durable()
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });
        var replica = own.Redis[own.Redis.Topology.Replicas[0]];
        ConcurrentQueue<long> started = [];
        var commit = new TaskCompletionSource<Task>(TaskCreationOptions.RunContinuationsAsynchronously);
        await using var host = await StartAsync(own, (credited, context) =>
        {
            started.Enqueue(credited.Amount);
            if (credited.Amount > 1)
            {
                return AppendDigitAsync(credited, context);
            }
            replica.Freeze();
            commit.SetResult(AppendDigitAsync(credited, context));
            return commit.Task.Unwrap();
        });

        await PublishAsync(host, 1, 2, 3);

        await Assert.ThrowsAsync<NotDurableException>(() => commit.Task.Unwrap().WaitAsync(Eventually.DefaultBound));
        var status = Assert.Single(await host.Get<IConsumerGroups>().ListAsync());
        Assert.Equal((1, 3), (await host.Store.BalanceAsync("a"), status.Pending + status.Lag));
        replica.Thaw();
        await UntilHandledAsync(host);
        Assert.Equal(123, await host.Store.BalanceAsync("a"));
        Assert.Equal([1, 2, 3], started);
    }

    [Fact]
    public async Task Events_stay_in_order_when_a_failover_loses_the_commit_of_a_handler()
    {
        await using var own = await OwnServers.StartAsync(new());
        var hasStarted = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var isCut = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using var host = await StartAsync(own, async (credited, context) =>
        {
            hasStarted.TrySetResult();
            await isCut.Task;
            await AppendDigitAsync(credited, context);
        });
        await PublishAsync(host, 1, 2, 3);
        await hasStarted.Task.WaitAsync(Eventually.DefaultBound);
        var (stream, database) = ($"events:digits:{new Partitions("accounts", 2).TagOf("a")}", host.Database);

        await database.ExecuteAsync("ACL", "SETUSER", (string)(await database.ExecuteAsync("ACL", "WHOAMI"))!, "-psync", "-sync");
        await database.ExecuteAsync("CLIENT", "KILL", "TYPE", "replica");
        isCut.SetResult();
        await Eventually.TrueAsync(
            () => database.KeyExistsAsync(StreamKeys.FailuresOf(stream, "g")),
            "the first commit has failed to become durable");
        Assert.Equal(1, await host.Store.BalanceAsync("a"));
        own.Server.Kill();

        await own.Redis.WaitForPrimaryOtherThanAsync(own.Redis.Topology.Primary);
        await UntilHandledAsync(host);
        Assert.Equal(123, await host.Store.BalanceAsync("a"));
    }

    private static Task<bool> AppendDigitAsync(Credited credited, EventContext context)
        => context.CommitAsync(async tx => tx.Set("a", new Account((10 * await tx.BalanceAsync("a")) + credited.Amount)));

    // The short timeout for replicas is meant only for the handler.
    private static Task PublishAsync(TestHost host, params long[] digits) => host.Store.WriteAsync(
        tx => Array.ForEach(digits, digit => tx.Publish(new Credited("a", digit))), new() { Durability = Durability.Memory });

    private static Task UntilHandledAsync(TestHost host) => Eventually.HoldsAsync(
        async () => Assert.True(await host.Get<IConsumerGroups>().ListAsync() is [{ Lag: 0, Pending: 0, DeadLetters: 0 }]),
        "all events are handled");

    private static Task<TestHost> StartAsync(OwnServers own, Func<Credited, EventContext, Task> handleAsync)
        => TestHost.StartAsync(own.ConnectionString, app => app.Named("digits", new Partitions("accounts", 2))
            .AddHandler<Credited, Handler>("g", group => group.RetryDelay = TimeSpan.FromMilliseconds(50))
            .Services.AddSingleton(new Handler(handleAsync))
            .Configure<DurableWriterOptions>(options => options.AcknowledgeTimeout = TimeSpan.FromMilliseconds(300)));

    private sealed class Handler(Func<Credited, EventContext, Task> handleAsync) : IEventHandler<Credited>
    {
        public Task HandleAsync(Credited message, EventContext context, CancellationToken cancellationToken)
            => handleAsync(message, context);
    }
}
