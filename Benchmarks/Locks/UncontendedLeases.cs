using AspireRedis.Coordination;
using StackExchange.Redis;

namespace AspireRedis.Benchmarks.Locks;

/// <summary>
/// Compares free leases with bare scripts on the same connection, and alternates between the two. Compares acquiring and releasing a lease
/// with the two scripts from the Redis documentation, which support neither a queue nor fencing tokens. Compares a write that holds a lease
/// with the same write without a lease.
/// </summary>
internal static class UncontendedLeases
{
    // A longer round also has more turns.
    private const int TurnsPerSecond = 8;

    private static readonly RedisScript s_sell = RedisScript.Load<LockClient>("sell");

    public static async Task<IReadOnlyList<Measurement>> RunAsync(string connectionString, int concurrency, TimeSpan round)
    {
        await using var client = await LockClient.ConnectAsync(connectionString);
        await WaitOnceAsync(client);
        return
        [
            await CompareAsync("lease.uncontended", concurrency, round, LeaseAsync, i => TextbookAsync(client, i)),
            await CompareAsync("lease.guarded", concurrency, round, GuardedAsync, i => SellAsync(client, i)),
        ];

        async Task LeaseAsync(int worker)
        {
            await using var lease = await client.Leases.AcquireAsync($"uncontended:{worker}");
        }

        Task GuardedAsync(int worker)
            => client.Commands.EvaluateAsync(s_sell, [$"item:{worker}"], [1], new() { Locks = [$"uncontended:{worker}"] });
    }

    /// <summary>Compares a free lease at level <c>Replica</c> with a bare <c>SET NX PX</c> and <c>WAIT</c> in one round trip.</summary>
    public static async Task<IReadOnlyList<Measurement>> RunDurableAsync(string connectionString, int replicas, TimeSpan round)
    {
        await using var client = await LockClient.ConnectAsync(connectionString);
        var durable = new LeaseOptions { Durability = Durability.Replica };
        await Round.MediansAsync(1, Round.WarmUp, BareAsync, LeaseAsync);
        var times = await Round.MediansAsync(1, 5 * round, BareAsync, LeaseAsync);
        return
        [
            new Measurement("lease.durable.p50.ms", times[1], "ms"),
            new Measurement("lease.durable.bare.p50.ms", times[0], "ms"),
            new Measurement("lease.durable.p50.ratio", times[1] / times[0], "1"),
        ];

        async Task LeaseAsync(int worker)
        {
            await using var lease = await client.Leases.AcquireAsync($"durable:{worker}", durable);
        }

        async Task BareAsync(int worker)
        {
            RedisKey key = $"bare:{worker}";
            RedisValue token = Guid.NewGuid().ToString("N");
            var taking = client.Database.StringSetAsync(key, token, TimeSpan.FromSeconds(10), When.NotExists);
            var acknowledged = (int)await client.Database.ExecuteAsync("WAIT", replicas, 1000);
            if (!await taking || acknowledged < replicas)
            {
                throw new InvalidOperationException("The bare lock was not free, or a replica did not acknowledge it.");
            }
            await client.Database.ScriptEvaluateAsync(TextbookLock.DeleteIfOwn, [key], [token]);
        }
    }

    /// <summary>Measures another lock library in the same way, and compares our free lease with its own.</summary>
    public static async Task<IReadOnlyList<Measurement>> RunAsync(
        DotNetPeer peer, string connectionString, int concurrency, TimeSpan round)
    {
        await using var client = await LockClient.ConnectAsync(connectionString);
        var acquire = peer.Connect(client.Database.Multiplexer);
        var name = $"peer.{peer.Name.ToLowerInvariant()}";
        return
        [
            await CompareAsync($"{name}.uncontended", concurrency, round, LeaseAsync, i => TextbookAsync(client, i)),
            await CompareAsync($"lease.{name}.uncontended", concurrency, round, OursAsync, LeaseAsync),
            await CompareAsync($"{name}.guarded", concurrency, round, GuardedAsync, i => SellAsync(client, i)),
        ];

        async Task OursAsync(int worker)
        {
            await using var lease = await client.Leases.AcquireAsync($"uncontended:{worker}");
        }

        async Task LeaseAsync(int worker)
        {
            await using var taken = await acquire($"peer:{worker}");
        }

        async Task GuardedAsync(int worker)
        {
            await using var taken = await acquire($"peer:{worker}");
            await SellAsync(client, worker);
        }
    }

    /// <summary>
    /// Waits for a lease once, so that the provider subscribes to its channel. Later attempts can then enter the queue without delay.
    /// </summary>
    private static async Task WaitOnceAsync(LockClient client)
    {
        await using var held = await client.Leases.AcquireAsync("uncontended");
        await client.Leases.TryAcquireAsync("uncontended", new LeaseOptions { WaitTimeout = TimeSpan.FromMilliseconds(10) });
    }

    private static async Task TextbookAsync(LockClient client, int worker)
    {
        var database = client.Database;
        RedisKey[] key = [$"bare:{worker}"];
        RedisValue token = Guid.NewGuid().ToString("N");
        var taken = await database.ScriptEvaluateAsync(TextbookLock.SetIfFree, key, [token, 10000]);
        var given = await database.ScriptEvaluateAsync(TextbookLock.DeleteIfOwn, key, [token]);
        if (taken.IsNull || (int)given != 1)
        {
            throw new InvalidOperationException("The textbook lease was not free.");
        }
    }

    private static Task<RedisResult> SellAsync(LockClient client, int worker)
        => client.Database.ScriptEvaluateAsync(s_sell.Text, [$"item:{worker}"], [1]);

    /// <summary>
    /// Alternates between two actions in short intervals, so that other work on the machine affects both equally. Returns the median of the
    /// ratios.
    /// </summary>
    private static async Task<Measurement> CompareAsync(
        string name, int concurrency, TimeSpan round, Func<int, Task> action, Func<int, Task> bare)
    {
        var ratios = new List<double>();
        await Round.MediansAsync(concurrency, Round.WarmUp, bare, action);
        for (var turn = 0; turn < TurnsPerSecond * round.TotalSeconds; turn++)
        {
            var times = await Round.MediansAsync(concurrency, round / 3, bare, action);
            ratios.Add(times[1] / times[0]);
            Console.WriteLine($"  {name} at {concurrency}: p50 {times[1] * 1000:0.0} us, bare {times[0] * 1000:0.0} us");
        }
        return new Measurement($"{name}{(concurrency == 1 ? "" : concurrency)}.p50.ratio", Statistics.Median(ratios), "1");
    }
}
