using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Locking;

/// <summary>Tests the description of a lease that is shown to operators and on web pages.</summary>
[Trait("Speed", "Fast")]
public sealed class LeaseInspectorTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly LeaseOptions s_long = new() { Ttl = TimeSpan.FromSeconds(60), WaitTimeout = TimeSpan.FromSeconds(60) };

    [Fact]
    public async Task Transactions_that_share_a_place_in_the_queue_each_count_as_a_waiter()
    {
        await using var host = await TestHost.StartAsync(redis.ConnectionString);
        var options = new RedisTransactionOptions { Locks = ["sofa"] };
        var held = await host.Leases.AcquireAsync("sofa", s_long);

        var buyers = Enumerable.Range(0, 20).Select(_ => host.Store.TransactAsync(tx => tx.GetAsync<Sofa>("1"), options)).ToList();

        await Eventually.HoldsAsync(
            async () => Assert.Equal(20, (await host.Get<ILeaseInspector>().DescribeAsync("sofa")).Waiting), "all buyers wait");
        await held.DisposeAsync();
        await Task.WhenAll(buyers);
        Assert.Equal(0, (await host.Get<ILeaseInspector>().DescribeAsync("sofa")).Waiting);
    }

    [Fact]
    public async Task Inspector_reports_the_holder_and_waiter_count_until_the_lease_is_free()
    {
        await using var one = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var other = await TestClient.ConnectAsync(redis.ConnectionString);
        var inspector = new LeaseInspector(one.Deployment);
        Assert.Equal(new LeaseStatus("stock:{a}", null, null, null, 0, 0), await inspector.DescribeAsync("stock:{a}"));

        var held = await one.Leases.AcquireAsync("stock:{a}", s_long);
        var alone = await inspector.DescribeAsync("stock:{a}");
        Assert.Equal((held.FencingToken, 0L, held.FencingToken), (alone.FencingToken!.Value, alone.Waiting, alone.LastFencingToken));
        Assert.InRange(alone.ExpiresIn!.Value, TimeSpan.FromSeconds(20), s_long.Ttl);

        var first = other.Leases.AcquireAsync("stock:{a}", s_long);
        await UntilWaitingAsync(1);
        var second = one.Leases.AcquireAsync("stock:{a}", s_long);
        await UntilWaitingAsync(2);
        var queued = await inspector.DescribeAsync("stock:{a}");
        Assert.Equal((alone.Holder, held.FencingToken, 2L), (queued.Holder, queued.FencingToken, queued.Waiting));
        Assert.True(queued.LastFencingToken > held.FencingToken);

        await held.DisposeAsync();
        var next = await first.WaitAsync(TimeSpan.FromSeconds(30));
        // The new holder must no longer count as a waiter, even if it has not yet confirmed the hand-off.
        var handedOver = await inspector.DescribeAsync("stock:{a}");
        Assert.Equal((next.FencingToken, 1L), (handedOver.FencingToken!.Value, handedOver.Waiting));
        Assert.NotEqual(alone.Holder![..32], handedOver.Holder![..32]);

        await next.DisposeAsync();
        await (await second.WaitAsync(TimeSpan.FromSeconds(30))).DisposeAsync();
        var free = await inspector.DescribeAsync("stock:{a}");
        Assert.Equal((null, null, null, 0L), (free.Holder, free.FencingToken, free.ExpiresIn, free.Waiting));
        Assert.True(free.LastFencingToken >= queued.LastFencingToken);

        Task UntilWaitingAsync(int number) => Eventually.TrueAsync(
            async () => (await inspector.DescribeAsync("stock:{a}")).Waiting == number, $"{number} wait");
    }

    [Fact]
    public async Task Lease_listing_includes_held_leases_but_not_released_ones()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var held = await client.Leases.AcquireAsync("{found}:held", s_long);
        await (await client.Leases.AcquireAsync("{found}:released", s_long)).DisposeAsync();

        var page = await new LeaseFinder(client.Deployment, (_, _) => Task.FromResult(0L)).FindAsync(null, CancellationToken.None);

        var names = page.Items.Select(lease => lease.Status.Resource);
        Assert.Equal(["{found}:held"], names.Where(name => name.StartsWith("{found}", StringComparison.Ordinal)));
    }

    [Fact]
    public async Task Inspector_shows_a_lease_as_held_while_it_passes_to_the_next_waiter()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        // Creates the state after a hand-off. The next holder is first in the queue, marked with an asterisk, followed by another waiter.
        var claimant = $"{new string('a', 32)}.1";
        await client.Database.StringSetAsync("claim:{default}", claimant, TimeSpan.FromSeconds(60));
        await client.Database.SortedSetAddAsync("claim:{default}:queue",
            [new($"*{claimant}", 1700000000000001), new($"{new string('b', 32)}.1", 1700000000000002)]);

        var status = await new LeaseInspector(client.Deployment).DescribeAsync("claim");

        Assert.Equal((claimant, (long?)null, 1L), (status.Holder, status.FencingToken, status.Waiting));
    }

    [Fact]
    public async Task Inspector_shows_a_lock_set_by_another_client_and_rejects_other_key_types()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var inspector = new LeaseInspector(client.Deployment);
        await client.Database.StringSetAsync("foreign:{default}", "secret:7");
        await client.Database.HashSetAsync("no-lease:{default}", "a", "b");

        var statuses = await Task.WhenAll(inspector.DescribeAsync("foreign"), inspector.DescribeAsync("free"));
        Assert.Equal([new LeaseStatus("foreign", "external", null, null, 0, 0), new LeaseStatus("free", null, null, null, 0, 0)], statuses);
        var thrown = await Assert.ThrowsAsync<RedisServerException>(() => inspector.DescribeAsync("no-lease"));
        Assert.Equal(RedisErrorKind.WrongType, thrown.Kind);
        await Assert.ThrowsAsync<ArgumentException>(() => inspector.DescribeAsync("stock:{a}:queue"));
    }

    [Fact]
    public async Task Key_that_is_exactly_the_name_counts_as_a_lock_only_if_it_is_a_string()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var inspector = new LeaseInspector(client.Deployment);
        await client.Database.StringSetAsync("dictated", "secret:7", TimeSpan.FromMinutes(1));
        await client.Database.HashSetAsync("customers", "a", "b");

        Assert.Equal("external", (await inspector.DescribeAsync("dictated")).Holder);
        Assert.Null((await inspector.DescribeAsync("customers")).Holder);
    }

    [Fact]
    public async Task Expired_permit_that_Redis_still_stores_counts_as_free()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.Database.SortedSetAddAsync("{crashed}:semaphore:holders", $"{new string('a', 32)}.1", score: 1);

        Assert.Null((await new LeaseInspector(client.Deployment).DescribeAsync("crashed")).Holder);
    }

    [RedisName("sofa")]
    private sealed record Sofa(int Left);
}
