using AspireRedis.Coordination;
using StackExchange.Redis;

namespace AspireRedis.Puppet.Contending;

/// <summary>
/// The data that the locks protect: a hash with a fencing token, like a product in Inventory.Api. A list records all accepted writes in the
/// order in which the server applied them.
/// </summary>
public sealed class Store(RedisDeployment redis, bool fenced = true)
{
    private static readonly RedisScript s_guarded = RedisScript.Load<Store>("guarded-write");
    private static readonly RedisScript s_unguarded = RedisScript.Load<Store>("unguarded-write");
    private static readonly RedisScript s_underLease = RedisScript.Load<Store>("write-under-lease");
    private static readonly RedisScript s_withoutLease = RedisScript.Load<Store>("write-without-lease");

    /// <summary>Writes with a fencing token. Returns false if the token is stale.</summary>
    public async Task<bool> WriteAsync(string resource, long token, string write)
        => (long)await redis.EvaluateAsync(fenced ? s_guarded : s_unguarded, [DataKey(resource), LogKey(resource)], [token, write]) == 1;

    /// <summary>Runs a script that writes while it holds a lease.</summary>
    /// <returns>The fencing token of the write.</returns>
    public static async Task<long> WriteUnderLeaseAsync(
        IRedisCommands commands, string resource, string write, LeaseOptions options, CancellationToken cancellationToken)
        => (long)await commands.EvaluateAsync(s_underLease, [DataKey(resource), LogKey(resource)], [write],
            new() { Locks = [resource], LockOptions = options, Durability = options.Durability }, cancellationToken);

    /// <summary>Runs a script that writes without acquiring a lease.</summary>
    public async Task<long> WriteWithoutLeaseAsync(string resource, string write, CancellationToken cancellationToken)
        => (long)await redis.EvaluateAsync(s_withoutLease, [DataKey(resource), LogKey(resource)], [write], cancellationToken);

    /// <summary>Returns the accepted writes with their fencing tokens, in the order in which the server applied them.</summary>
    public async Task<IReadOnlyList<(long Token, string Write)>> LogAsync(string resource)
        => [.. (await redis.Database.ListRangeAsync(LogKey(resource), flags: CommandFlags.DemandMaster)).Select(Entry)];

    private static (long Token, string Write) Entry(RedisValue value)
    {
        var text = (string)value!;
        var space = text.IndexOf(' ', StringComparison.Ordinal);
        return (long.Parse(text.AsSpan(0, space), System.Globalization.CultureInfo.InvariantCulture), text[(space + 1)..]);
    }

    private static RedisKey DataKey(string resource) => $"data:{{{resource}}}";

    private static RedisKey LogKey(string resource) => $"data:{{{resource}}}:log";
}
