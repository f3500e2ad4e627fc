using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Common;

/// <summary>
/// Tests the library with a synchronization context. Blazor Server and desktop applications run the code after an <c>await</c> on a
/// specific thread. If that thread blocks while it waits for a library method, the method must not need the same thread.
/// </summary>
public sealed class SynchronizationContextTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public void Synchronous_waits_do_not_deadlock()
    {
        var context = new BlockedContext();
        Exception? failure = null;
        var thread = new Thread(() =>
        {
            SynchronizationContext.SetSynchronizationContext(context);
            failure = Record.Exception(Use);
        })
        {
            IsBackground = true,
        };
        thread.Start();

        Assert.True(thread.Join(Eventually.DefaultBound), $"The call did not return. {context.Posted} continuations wait for its thread.");
        Assert.Null(failure);
        Assert.Equal(0, context.Posted);
    }

    private void Use()
    {
        var deployment = Wait(RedisDeployment.ConnectAsync(redis.ConnectionString));
        var leases = new RedisLeaseProvider(deployment);
        var lease = Wait(leases.AcquireAsync("blocking"));
        Assert.Null(Wait(leases.TryAcquireAsync("blocking", new() { WaitTimeout = TimeSpan.FromMilliseconds(50) })));
        Wait(lease.DisposeAsync().AsTask());
        Wait(deployment.RunAsync("blocking:key", database => database.StringSetAsync("blocking:key", 1), repeatable: true));
        var client = new TestClient(deployment, TimeProvider.System);
        Wait(client.PublishAsync(Numbered.Topic("blocking:stream"), new Numbered(1)));
        var subscription = Wait(new TestChannel(deployment, "blocking").SubscribeAsync(new Listener()));
        Wait(subscription.DisposeAsync().AsTask());
        Wait(leases.DisposeAsync().AsTask());
        Wait(deployment.DisposeAsync().AsTask());
    }

    private static T Wait<T>(Task<T> task) => task.GetAwaiter().GetResult();

    private static void Wait(Task task) => task.GetAwaiter().GetResult();

    private sealed class BlockedContext : SynchronizationContext
    {
        private int _posted;

        public int Posted => Volatile.Read(ref _posted);

        public override void Post(SendOrPostCallback d, object? state) => Interlocked.Increment(ref _posted);
    }
}
