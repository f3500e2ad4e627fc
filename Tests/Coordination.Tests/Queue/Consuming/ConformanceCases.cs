using System.Runtime.CompilerServices;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

/// <summary>Tests faults that at-least-once consumers of Redis streams often fail to handle.</summary>
/// <param name="loop">The consumer under test.</param>
/// <param name="connectionString">The connection string of a server that all cases share.</param>
/// <param name="bound">The time limit for each condition.</param>
public abstract class ConformanceCases(ConsumerLoop loop, string connectionString, TimeSpan bound)
{
    private const string QuickTimeouts = ",asyncTimeout=1000,syncTimeout=1000,connectTimeout=1000";

    private readonly string _run = Guid.NewGuid().ToString("N");

    /// <summary>
    /// Kills the first consumer at every possible point after the failure. Each run lets the consumer send one more command than the
    /// previous run. A consumer that retries with XACK followed by XADD loses the event in one of these runs.
    /// </summary>
    [Fact]
    public async Task Retry_loses_no_event_whenever_the_process_crashes()
    {
        await using var connection = await ConnectAsync(connectionString);
        await Task.WhenAll(Enumerable.Range(0, 6).Select(async commands =>
        {
            var subscription = Subscribe($"retry:{commands}");
            using var proxy = new FaultyProxy(connectionString);
            var failed = false;
            var behindProxy = subscription with { ConnectionString = $"{proxy.ConnectionString},abortConnect=false,connectTimeout=1000" };
            await using var first = new ConformanceConsumer(loop, behindProxy, _ =>
            {
                if (failed)
                {
                    return Task.CompletedTask;
                }
                failed = true;
                proxy.CrashAfter(commands, subscription.Stream);
                throw new InvalidOperationException("the first time");
            });
            await AppendAsync(connection, subscription, 0, 1);
            await EventuallyAsync(() => proxy.Crashed.IsCompleted || first.Handled.Count > 0, "the consumer crashes or handles the event");

            await using var second = new ConformanceConsumer(loop, subscription with { Consumer = "second" });
            await EventuallyAsync(() => first.Handled.Count + second.Handled.Count > 0,
                $"the event survives a crash after {commands} commands");
        }));
    }

    [Fact]
    public async Task Slow_handler_does_not_block_the_entries_behind_it()
    {
        var subscription = Subscribe() with { MinIdle = TimeSpan.FromHours(1) };
        await using var connection = await ConnectAsync(connectionString);
        var gate = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using var consumer = new ConformanceConsumer(loop, subscription, number => number == 0 ? gate.Task : Task.CompletedTask);
        try
        {
            await AppendAsync(connection, subscription, 0, 100);
            await HandledAsync(consumer, 1, 99, "the entries after the slow one are handled");
        }
        finally
        {
            gate.SetResult();
        }
    }

    /// <summary>
    /// After a timeout, the client no longer waits for a read that the server may still answer. The entries from this read must not be
    /// lost.
    /// </summary>
    [Fact]
    public async Task Subscription_survives_a_server_that_hangs_longer_than_the_timeouts()
    {
        await using var servers = await OwnServers.StartAsync();
        var subscription = Subscribe() with { ConnectionString = servers.ConnectionString + QuickTimeouts };
        await using var connection = await ConnectAsync(servers.ConnectionString);
        await using var consumer = new ConformanceConsumer(loop, subscription);
        await AppendAsync(connection, subscription, 0, 50);
        await HandledAsync(consumer, 0, 50, "events are handled before the fault");

        servers.Server.Freeze();
        // The server must stay suspended for longer than the client's timeouts.
        await Task.Delay(TimeSpan.FromSeconds(3));
        servers.Server.Thaw();
        await AppendAsync(connection, subscription, 50, 50);

        await HandledAsync(consumer, 50, 50, "events are handled after the server hangs");
    }

    [Fact]
    public async Task Subscription_continues_on_a_promoted_replica_that_lacks_the_consumer_group()
    {
        await using var servers = await OwnServers.StartAsync(new RedisTopologyOptions { Replicas = 1 });
        var subscription = Subscribe() with { ConnectionString = servers.ConnectionString + QuickTimeouts };
        await using var connection = await ConnectAsync(subscription.ConnectionString);
        await using var consumer = new ConformanceConsumer(loop, subscription);
        await AppendAsync(connection, subscription, 0, 20);
        await HandledAsync(consumer, 0, 20, "events are handled before the fault");

        servers.Server.Kill();
        var promoted = await servers.Redis.WaitForPrimaryOtherThanAsync(servers.Redis.Topology.Primary);
        await using var direct = await ConnectAsync(servers.Redis.Topology.ConnectionStringOf(promoted));
        // Simulates the promotion of a replica that had received the stream, but not the group.
        await direct.GetDatabase().StreamDeleteConsumerGroupAsync(subscription.Stream, Subscription.Group);
        await AppendAsync(direct, subscription, 20, 20);

        await HandledAsync(consumer, 20, 20, "events on the new primary are handled");
    }

    private Subscription Subscribe([CallerMemberName] string name = "") => new(connectionString, $"{{{name}:{_run}}}", "first");

    private static Task<ConnectionMultiplexer> ConnectAsync(string to) => ConnectionMultiplexer.ConnectAsync(to, options =>
    {
        options.AbortOnConnectFail = false;
        options.ReconnectRetryPolicy = new LinearRetry(200);
    });

    private static async Task AppendAsync(ConnectionMultiplexer connection, Subscription subscription, int first, int count)
    {
        foreach (var number in Enumerable.Range(first, count))
        {
            await Eventually.HoldsAsync(
                () => connection.GetDatabase().StreamAddAsync(subscription.Stream, [new("schema_version", 1), new("number", number)]),
                "an event is appended");
        }
    }

    private Task HandledAsync(ConformanceConsumer consumer, int first, int count, string what)
        => EventuallyAsync(() => !Enumerable.Range(first, count).Except(consumer.Handled).Any(), what);

    private Task EventuallyAsync(Func<bool> condition, string what) => Eventually.TrueAsync(condition, what, bound);
}
