using Medallion.Threading.Redis;
using RedLockNet.SERedis;
using RedLockNet.SERedis.Configuration;
using StackExchange.Redis;

namespace AspireRedis.Benchmarks.Locks;

/// <summary>Another .NET lock library for comparison, with its default options and the same connection settings.</summary>
/// <param name="Name">The package ID.</param>
/// <param name="Connect">Returns a function that waits for a lock. Disposing the result releases the lock.</param>
internal sealed record DotNetPeer(string Name, Func<IConnectionMultiplexer, Func<string, Task<IAsyncDisposable>>> Connect)
{
    private static readonly TimeSpan s_wait = TimeSpan.FromSeconds(60);

    public static DotNetPeer DistributedLock { get; } = new("DistributedLock.Redis", static connection => async resource
        => await new RedisDistributedLock(resource, connection.GetDatabase()).AcquireAsync(s_wait));

    public static IReadOnlyList<DotNetPeer> All { get; } =
    [
        DistributedLock,
        new("RedLock.net", static connection =>
        {
            var factory = RedLockFactory.Create([new RedLockMultiplexer(connection)]);
            // This library has no defaults for these options. Uses our TTL, and a retry interval ten times shorter than in the library's
            // readme.
            return async resource => await factory.CreateLockAsync(
                resource, TimeSpan.FromSeconds(10), s_wait, TimeSpan.FromMilliseconds(100)) is { IsAcquired: true } taken ? taken : throw new TimeoutException($"RedLock.net did not acquire the lock {resource}.");
        }),
    ];
}
