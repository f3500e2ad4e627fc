using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Locking;

/// <summary>
/// Tests clients with different <c>channelPrefix</c> settings. Each waiter must receive the message that the lease was released. Otherwise,
/// the waiter would not be woken before the TTL expires.
/// </summary>
[Trait("Speed", "Fast")]
public sealed class LeaseChannelPrefixTests(LeaseChannelPrefixTests.Servers redis) : IClassFixture<LeaseChannelPrefixTests.Servers>
{
    private const string Prefix = ",channelPrefix=app:é ";

    // The TTL and the wait timeout are longer than the test's time limit, so only the message can wake a waiter.
    private static readonly LeaseOptions s_long = new() { Ttl = TimeSpan.FromMinutes(5), WaitTimeout = TimeSpan.FromMinutes(10) };
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(30);

    [Theory]
    [InlineData("lease", Prefix, "")]
    [InlineData("lease", "", Prefix)]
    [InlineData("lease", Prefix, ",channelPrefix=other")]
    [InlineData("shared", Prefix, "")]
    [InlineData("semaphore", Prefix, "")]
    public async Task Waiter_is_notified_of_a_release_when_a_channel_prefix_is_set(
        string kind, string waiter, string holder)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString + waiter);
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString + holder);
        var name = $"prefix:{kind}:{waiter}:{holder}";
        var held = await Leases(other).AcquireAsync(name, s_long);
        // Needs two waiters, because the second one finds its position in the queue through the owner token in the message.
        Task<ILease>[] waiting = [Leases(client).AcquireAsync(name, s_long), Leases(client).AcquireAsync(name, s_long)];
        await Eventually.TrueAsync(async () => await QueuedAsync() == 2, "both waiters are in the queue");

        await held.DisposeAsync();
        var first = await Task.WhenAny(waiting).WaitAsync(s_bound);
        await (await first).DisposeAsync();
        await (await waiting.Single(w => w != first).WaitAsync(s_bound)).DisposeAsync();

        Task<long> QueuedAsync() => kind == "lease" ? other.QueuedAsync(name)
            : other.Database.ListLengthAsync(new LeaseKeys(name).Companion($"{kind}:queue"));

        ILeaseProvider Leases(TestClient of) => kind switch
        {
            "lease" => of.Leases,
            "shared" => of.SharedLeases.Exclusive,
            _ => of.Semaphores.WithPermits(1),
        };
    }

    [Fact]
    public async Task Redlock_waiter_is_notified_of_a_release_when_a_channel_prefix_is_set()
    {
        await using var one = await RedlockClient.ConnectAsync(redis.Redis, o => AddToNodes(o, Prefix));
        await using var other = await RedlockClient.ConnectAsync(redis.Redis);
        var held = await other.Leases.AcquireAsync("prefix", s_long);
        var waiting = one.Leases.AcquireAsync("prefix", s_long);
        await Eventually.TrueAsync(async () => (await Task.WhenAll(one.Nodes.Select(async n =>
            (await n.ExecuteAsync("PUBSUB", "CHANNELS", "*redlock-free:leases")).Length))).Sum() == 3, "the waiter is subscribed on every node");

        await held.DisposeAsync();
        await (await waiting.WaitAsync(s_bound)).DisposeAsync();

        static void AddToNodes(RedlockOptions options, string suffix)
        {
            string[] nodes = [.. options.Nodes];
            options.Nodes.Clear();
            foreach (var node in nodes)
            {
                options.Nodes.Add(node + suffix);
            }
        }
    }

    public sealed class Servers() : LocalRedisFixture(RedlockNodes.Of(3));
}
