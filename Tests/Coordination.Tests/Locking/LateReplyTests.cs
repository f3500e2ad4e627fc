using AspireRedis.Harness;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Locking;

/// <summary>Tests leases whose reply arrives when most or all of their TTL has passed on the client's clock.</summary>
public sealed class LateReplyTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly TimeSpan s_ttl = TimeSpan.FromMinutes(3);

    private readonly FakeTimeProvider _clock = new();
    private readonly string _name = $"t{Guid.NewGuid():N}";

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Lease_that_arrives_nearly_expired_is_renewed_at_once(bool isPermit)
    {
        using var proxy = new FaultyProxy(redis.ConnectionString);
        await using var client = await TestClient.ConnectAsync(proxy.ConnectionString, _clock);

        await using var lease = await AcquireLateAsync(proxy, ProviderOf(client, isPermit), s_ttl * 0.8, s_ttl);

        await UntilRenewedAsync(lease!);
    }

    [Fact]
    public async Task Lease_whose_renewal_arrives_nearly_expired_is_renewed_again_at_once()
    {
        using var proxy = new FaultyProxy(redis.ConnectionString);
        await using var client = await TestClient.ConnectAsync(proxy.ConnectionString, _clock);
        await using var lease = await client.Leases.AcquireAsync(_name, new LeaseOptions { Ttl = s_ttl });
        var network = new TaskCompletionSource();
        var sent = proxy.Delay("\r\nrenew\r\n", network.Task);
        _clock.Advance(s_ttl / 3);
        await sent.WaitAsync(Eventually.DefaultBound);

        _clock.Advance(s_ttl * 0.6);
        network.SetResult();

        await UntilRenewedAsync(lease);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Lease_that_arrives_expired_is_acquired_again_while_the_caller_waits(bool isPermit)
    {
        using var proxy = new FaultyProxy(redis.ConnectionString);
        await using var client = await TestClient.ConnectAsync(proxy.ConnectionString, _clock);

        await using var lease = await AcquireLateAsync(proxy, ProviderOf(client, isPermit), s_ttl, s_ttl * 2);

        Assert.True(lease!.IsHeld);
    }

    [Fact]
    public async Task Lease_that_arrives_expired_after_the_timeout_is_released_and_not_returned()
    {
        using var proxy = new FaultyProxy(redis.ConnectionString);
        await using var client = await TestClient.ConnectAsync(proxy.ConnectionString, _clock);

        Assert.Null(await AcquireLateAsync(proxy, client.Leases, s_ttl, s_ttl / 2));

        var key = LeaseKeys.Of(_name).Lease;
        await Eventually.TrueAsync(async () => !await client.Database.KeyExistsAsync(key), "the lease is released");
    }

    private static ILeaseProvider ProviderOf(TestClient client, bool isPermit)
        => isPermit ? client.Semaphores.WithPermits(1) : client.Leases;

    private static Task UntilRenewedAsync(ILease lease)
        => Eventually.TrueAsync(() => lease.Remaining > s_ttl * 0.9, "the lease is renewed");

    private async Task<ILease?> AcquireLateAsync(
        FaultyProxy proxy,
        ILeaseProvider provider,
        TimeSpan delay,
        TimeSpan waitTimeout)
    {
        var network = new TaskCompletionSource();
        var sent = proxy.Delay("\r\nacquire\r\n", network.Task);
        var acquiring = provider.TryAcquireAsync(_name, new LeaseOptions { Ttl = s_ttl, WaitTimeout = waitTimeout });
        await sent.WaitAsync(Eventually.DefaultBound);
        _clock.Advance(delay);
        network.SetResult();
        return await acquiring.WaitAsync(Eventually.DefaultBound);
    }
}
