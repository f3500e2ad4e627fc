using AspireRedis.DistributedLock;
using AspireRedis.Harness;
using Medallion.Threading;
using Medallion.Threading.Redis;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Locking;

public sealed class DistributedLockProviderTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly TimeSpan s_short = TimeSpan.FromMilliseconds(50);

    [Theory]
    [InlineData("dl:plain")]
    [InlineData("")]
    public async Task Lock_has_one_holder_and_reports_its_loss(string name)
    {
        var clock = new FakeTimeProvider();
        await using var first = await TestClient.ConnectAsync(redis.ConnectionString, clock);
        await using var second = await TestClient.ConnectAsync(redis.ConnectionString);
        var (mine, other) = (ProviderOf(first).CreateLock(name), ProviderOf(second).CreateLock(name));
        Assert.Equal(name, mine.Name);

        await using (await mine.AcquireAsync())
        {
            Assert.Null(other.TryAcquire());
            Assert.Throws<TimeoutException>(() => other.Acquire(s_short));
            Assert.IsAssignableFrom<TimeoutException>(await Record.ExceptionAsync(async () => await other.AcquireAsync(s_short)));
        }
        using (other.Acquire())
        {
            Assert.Null(await mine.TryAcquireAsync());
        }

        var handle = mine.TryAcquire()!;
        var lost = handle.HandleLostToken;
        Assert.False(lost.IsCancellationRequested);
        await second.Database.KeyDeleteAsync(name);
        clock.Advance(TimeSpan.FromSeconds(10));
        await Eventually.TrueAsync(() => lost.IsCancellationRequested, "the handle reports the loss");
        handle.Dispose();
        await handle.DisposeAsync();
        Assert.Throws<ObjectDisposedException>(() => handle.HandleLostToken);
    }

    [Theory]
    [InlineData("dl:rollout", 1)]
    [InlineData("", 1)]
    [InlineData(" ", 1)]
    [InlineData("dl:{7}:queue", 1)]
    [InlineData("long", 1000)]
    public async Task Lock_is_mutually_exclusive_with_the_DistributedLock_library(string text, int repetitions)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var name = string.Concat(Enumerable.Repeat(text, repetitions));
        var before = new RedisDistributedSynchronizationProvider(client.Database).CreateLock(name);
        var after = ProviderOf(client).CreateLock(name);

        await using (await before.AcquireAsync())
        {
            Assert.Null(await after.TryAcquireAsync());
        }
        await using (await after.AcquireAsync())
        {
            Assert.Null(await before.TryAcquireAsync());
        }
        await using var last = await before.AcquireAsync();
    }

    [Fact]
    public async Task Waiter_promptly_gets_a_lock_released_by_the_DistributedLock_library()
    {
        var clock = new FakeTimeProvider();
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString, clock);
        var held = await new RedisDistributedLock("dl:{prompt}", client.Database, lease => lease.Expiry(TimeSpan.FromHours(1))).AcquireAsync();
        var waiting = ProviderOf(client).CreateLock("dl:{prompt}").AcquireAsync().AsTask();
        await client.UntilQueuedAsync("dl:{prompt}", 1);

        await held.DisposeAsync();

        // The clock stays below the waiter's own TTL of 10 s, after which any waiter tries again.
        var end = clock.GetUtcNow().AddSeconds(4);
        await Eventually.TrueAsync(() =>
        {
            clock.Advance(clock.GetUtcNow() < end ? s_short : TimeSpan.Zero);
            return waiting.IsCompleted;
        }, "the waiter has the lock");
        await (await waiting).DisposeAsync();
    }

    [Fact]
    public async Task Timeouts_are_validated_eagerly_with_the_same_range_as_DistributedLock()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var (ours, theirs) = (ProviderOf(client).CreateLock("dl:{range}"), new RedisDistributedLock("dl:{range}", client.Database));

        foreach (var mutex in new IDistributedLock[] { theirs, ours })
        {
            foreach (var timeout in new[] { TimeSpan.FromSeconds(-2), TimeSpan.FromMilliseconds(int.MaxValue + 1L) })
            {
                Assert.Throws<ArgumentOutOfRangeException>(() => { _ = mutex.AcquireAsync(timeout).AsTask(); });
                Assert.Throws<ArgumentOutOfRangeException>(() => { _ = mutex.TryAcquireAsync(timeout).AsTask(); });
            }
            await Assert.ThrowsAnyAsync<OperationCanceledException>(() => mutex.TryAcquireAsync(default, new(canceled: true)).AsTask());
        }
        var held = await ours.AcquireAsync(TimeSpan.FromDays(2));
        var waiting = ours.AcquireAsync(TimeSpan.FromMilliseconds(int.MaxValue)).AsTask();
        await client.UntilQueuedAsync("dl:{range}", 1);
        await held.DisposeAsync();
        await (await waiting).DisposeAsync();
    }

    [Fact]
    public async Task Semaphore_accepts_any_number_of_permits()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var semaphore = ProviderOf(client).CreateSemaphore("", int.MaxValue);

        await using var first = await semaphore.AcquireAsync();
        await using var second = await semaphore.TryAcquireAsync();

        Assert.NotNull(second);
        Assert.Equal(int.MaxValue, semaphore.MaxCount);
    }

    [Fact]
    public async Task Readers_share_a_lock_and_a_writer_holds_it_alone()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var both = ProviderOf(client).CreateReaderWriterLock("dl:shared");
        Assert.Equal("dl:shared", both.Name);

        await using (await both.AcquireReadLockAsync())
        using (both.AcquireReadLock())
        {
            both.TryAcquireReadLock()!.Dispose();
            await (await both.TryAcquireReadLockAsync())!.DisposeAsync();
            Assert.Null(both.TryAcquireWriteLock());
            Assert.Null(await both.TryAcquireWriteLockAsync());
        }
        await using (await both.AcquireWriteLockAsync())
        {
            Assert.Null(both.TryAcquireReadLock());
            Assert.Null(both.TryAcquireWriteLock());
        }
        using (both.AcquireWriteLock())
        {
            Assert.Null(await both.TryAcquireReadLockAsync());
        }
    }

    [Fact]
    public async Task Semaphore_has_as_many_holders_as_permits()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var semaphore = ProviderOf(client).CreateSemaphore("dl:semaphore", 2);
        Assert.Equal(("dl:semaphore", 2), (semaphore.Name, semaphore.MaxCount));

        await using var first = await semaphore.AcquireAsync();
        await using (await semaphore.AcquireAsync())
        {
            Assert.Null(await semaphore.TryAcquireAsync());
        }
        await using var second = await semaphore.AcquireAsync();
    }

    private static DistributedLockProvider ProviderOf(TestClient client) => new(client.Leases, client.SharedLeases, client.Semaphores);
}
