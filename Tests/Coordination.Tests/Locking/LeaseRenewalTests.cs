using AspireRedis.Harness;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Locking;

public sealed class LeaseRenewalTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Lease_is_renewed_to_its_full_TTL_after_a_third_of_the_TTL()
    {
        var clock = new FakeTimeProvider();
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString, clock);
        var ttl = TimeSpan.FromMinutes(3);
        await using var lease = await client.Leases.AcquireAsync("third", new LeaseOptions { Ttl = ttl });
        for (var i = 0; i < 10; i++)
        {
            // Also shortens the expiry on the server, because only the client's clock is simulated.
            await client.Database.KeyExpireAsync("third:{default}", TimeSpan.FromMinutes(2));
            clock.Advance(TimeSpan.FromMinutes(1));
            await Eventually.TrueAsync(async () => await client.Database.KeyTimeToLiveAsync("third:{default}") > TimeSpan.FromMinutes(2.5),
                "the lease is renewed");
            await Eventually.TrueAsync(() => lease.Remaining > TimeSpan.FromMinutes(2.5), "the client has registered the renewal");
            // The clock must not advance before the next renewal is scheduled. Reading LostToken blocks until then.
            Assert.False(lease.LostToken.IsCancellationRequested);
        }
        lease.ThrowIfLost();
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Lease_without_renewal_expires_at_its_TTL_by_the_local_clock()
    {
        var clock = new FakeTimeProvider();
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString, clock);
        var ttl = TimeSpan.FromMinutes(10);
        var lease = await client.Leases.AcquireAsync("unrenewed", new LeaseOptions { Ttl = ttl });
        ((ILeaseHandle)lease).Lease!.Abandon();

        clock.Advance(ttl * 0.98);
        lease.ThrowIfLost();
        Assert.False(lease.LostToken.IsCancellationRequested);

        clock.Advance(ttl * 0.02);
        Assert.False(lease.IsHeld);
        Assert.Throws<LeaseLostException>(lease.ThrowIfLost);
        await IsLostAsync(lease);
        await lease.DisposeAsync();
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task LostToken_is_cancelled_when_another_client_takes_over_the_key()
    {
        var clock = new FakeTimeProvider();
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString, clock);
        var lease = await client.Leases.AcquireAsync("taken", new LeaseOptions { Ttl = TimeSpan.FromMinutes(3) });
        await client.Database.StringSetAsync("taken:{default}", "somebody", TimeSpan.FromMinutes(1));

        // Advances the clock to the next renewal. The holder must be notified of the loss then, not only when the TTL expires.
        clock.Advance(TimeSpan.FromMinutes(1));
        await IsLostAsync(lease);

        await lease.DisposeAsync();
        Assert.Equal("somebody", await client.Database.StringGetAsync("taken:{default}"));
        Assert.True(await client.Database.KeyTimeToLiveAsync("taken:{default}") <= TimeSpan.FromMinutes(1));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Renewal_keeps_the_stored_fencing_token_from_expiring_before_the_lease()
    {
        var clock = new FakeTimeProvider();
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString, clock);
        var lease = await client.Leases.AcquireAsync("long", new LeaseOptions { Ttl = TimeSpan.FromMinutes(3) });
        // Simulates that the token is about to expire.
        Assert.True(await client.Database.KeyExpireAsync("long:{default}:fence", TimeSpan.FromMinutes(2)));

        clock.Advance(TimeSpan.FromMinutes(1));
        await Eventually.TrueAsync(
            async () => await client.Database.KeyTimeToLiveAsync("long:{default}:fence") > TimeSpan.FromMinutes(12), "the expiry of the last fencing token is extended");

        await lease.DisposeAsync();
        await using var next = await client.Leases.AcquireAsync("long");
        Assert.True(next.FencingToken > lease.FencingToken);
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Renewal_never_lowers_the_stored_fencing_token()
    {
        var clock = new FakeTimeProvider();
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString, clock);
        await using var lease = await client.Leases.AcquireAsync("behind", new LeaseOptions { Ttl = TimeSpan.FromMinutes(3) });
        var minted = lease.FencingToken + 5;
        // Simulates that the token is about to expire, with a waiter in the queue.
        await client.Database.StringSetAsync("behind:{default}:fence", $"{minted}", TimeSpan.FromMinutes(2));

        clock.Advance(TimeSpan.FromMinutes(1));
        await Eventually.TrueAsync(
            async () => await client.Database.KeyTimeToLiveAsync("behind:{default}:fence") > TimeSpan.FromMinutes(12), "the expiry of the last fencing token is extended");

        Assert.Equal($"{minted}", await client.Database.StringGetAsync("behind:{default}:fence"));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Extending_a_lease_restarts_its_stopped_renewal()
    {
        var clock = new StoppedClock();
        var lease = new StubbornLease(clock);
        // Fires the timer after a third of the TTL. The renewal fails, but takes so long that the lease expires in the meantime.
        clock.Now += TimeSpan.TicksPerSecond;
        clock.Fire();
        Assert.Equal(1, lease.Renewals);

        lease.ExtendTo(clock.Now + (3 * TimeSpan.TicksPerSecond));

        Assert.Equal(TimeSpan.FromSeconds(1), clock.Due);
        clock.Now += TimeSpan.TicksPerSecond;
        clock.Fire();
        Assert.Equal(2, lease.Renewals);
        await lease.DisposeAsync();
    }

    [Fact]
    public async Task Lease_without_renewal_goes_to_the_next_caller_after_its_TTL()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        // A client whose clock stands still never renews its lease.
        var stopped = new FakeTimeProvider();
        await using var paused = await TestClient.ConnectAsync(redis.ConnectionString, stopped);
        var ttl = TimeSpan.FromMilliseconds(500);
        await using var expired = await paused.Leases.AcquireAsync("expired", new LeaseOptions { Ttl = ttl });
        await using var next = await client.Leases.AcquireAsync("expired", new LeaseOptions { WaitTimeout = TimeSpan.FromSeconds(30) });
        stopped.Advance(ttl);
        Assert.False(expired.IsHeld);
        next.ThrowIfLost();
    }

    [Fact]
    public async Task LostToken_is_cancelled_when_the_lease_key_is_deleted()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var lease = await client.Leases.AcquireAsync("gone", new LeaseOptions { Ttl = TimeSpan.FromSeconds(3) });
        await client.Database.KeyDeleteAsync("gone:{default}");

        await IsLostAsync(lease);

        Assert.Throws<LeaseLostException>(lease.ThrowIfLost);
        Assert.False(await client.Database.KeyExistsAsync("gone:{default}"));
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Renewal_keeps_the_lease_beyond_its_TTL()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        // The lease is renewed after a third of its TTL. The remaining time allows for delays on a busy machine.
        var ttl = TimeSpan.FromSeconds(6);
        await using var lease = await client.Leases.AcquireAsync("renewed", new LeaseOptions { Ttl = ttl });
        var owner = await client.Database.StringGetAsync("renewed:{default}");
        // This key is not renewed. When it has expired, twice the TTL has passed on the server.
        await client.Database.StringSetAsync("renewed:control", "", 2 * ttl);

        await Eventually.TrueAsync(async () => !await client.Database.KeyExistsAsync("renewed:control"), "twice the TTL has passed");

        lease.ThrowIfLost();
        Assert.Equal(owner, await client.Database.StringGetAsync("renewed:{default}"));
    }

    private static Task IsLostAsync(ILease lease)
        => Eventually.TrueAsync(() => lease.LostToken.IsCancellationRequested, "the holder is notified that the lease is lost");

    private sealed class StubbornLease(StoppedClock clock) : Lease(
        new LeaseWaiter("stubborn", [], "owner", new LeaseOptions { Ttl = TimeSpan.FromSeconds(3) }, default),
        sentAt: 0, clock, new LeaseTelemetry("test", NullLogger.Instance))
    {
        public int Renewals { get; private set; }

        public override string Family => "test";

        protected override Task<bool> RenewAsync()
        {
            Renewals++;
            clock.Now += 3 * TimeSpan.TicksPerSecond;
            throw new InvalidOperationException("Redis is unavailable.");
        }

        protected override Task<bool> ReleaseAsync() => Task.FromResult(true);
    }

    /// <summary>A clock that advances, and fires its only timer, only when the test tells it to.</summary>
    private sealed class StoppedClock : TimeProvider
    {
        private TimerCallback _callback = null!;
        private object? _state;

        public long Now { get; set; }

        public TimeSpan Due { get; private set; }

        public override long TimestampFrequency => TimeSpan.TicksPerSecond;

        public override long GetTimestamp() => Now;

        public void Fire() => _callback(_state);

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            (_callback, _state, Due) = (callback, state, dueTime);
            return new Timer(this);
        }

        private sealed class Timer(StoppedClock clock) : ITimer
        {
            public bool Change(TimeSpan dueTime, TimeSpan period)
            {
                clock.Due = dueTime;
                return true;
            }

            public void Dispose()
            {
            }

            public ValueTask DisposeAsync() => ValueTask.CompletedTask;
        }
    }
}
