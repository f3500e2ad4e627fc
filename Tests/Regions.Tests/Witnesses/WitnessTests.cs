using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using AspireRedis.Topology;

namespace AspireRedis.Regions.Tests.Witnesses;

/// <summary>Tests the witnesses alone, through clients that reach only some of them.</summary>
public sealed class WitnessTests : IAsyncLifetime
{
    private static readonly WritePermit s_first = new("us", 7);
    private static readonly RegionStamp s_stamp = RegionStamp.Parse("us 7 100 - -");

    private readonly List<RegionWitnesses> _clients = [];
    private LocalRedis _redis = null!;
    private RegionWitnesses _all = null!;

    public async ValueTask InitializeAsync()
    {
        _redis = await LocalRedis.StartAsync(RedisTopology.Create(new RedisTopologyOptions { Replicas = 0, Sentinels = 0, LockNodes = 3 }));
        _all = await ConnectAsync(0, 1, 2);
        await _all.InitializeAsync(s_first, s_stamp, TimeSpan.Zero, default);
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var client in _clients)
        {
            await client.DisposeAsync();
        }
        await _redis.DisposeAsync();
    }

    [Fact]
    public async Task Emptied_witness_cannot_bring_a_replaced_region_back()
    {
        var us = await ConnectAsync(0, 2);
        var eu = await ConnectAsync(1, 2);
        var before = await UntilExpiredAsync();
        Assert.NotNull(await eu.AcquireAsync("eu", before, s_stamp, default));

        await _redis[_redis.Topology.LockNodes[2]].FlushAsync();

        await Assert.ThrowsAsync<RegionException>(() => us.ReadAsync(default));
        await Assert.ThrowsAsync<RegionException>(() => us.LeaseAsync(s_first, s_stamp, default));
        await Eventually.HoldsAsync(
            () => Assert.ThrowsAsync<RegionException>(() => us.AdmitAsync(default)), "one record is too few to admit the witness");
        Assert.Equal(1, us.Ready);

        Assert.Single(await _all.AdmitAsync(default));
        Assert.Equal("eu", (await us.ReadAsync(default)).Last?.Region);
        Assert.Null(await us.LeaseAsync(s_first, s_stamp, default));
    }

    [Fact]
    public async Task Hand_over_that_arrives_after_its_switch_was_undone_has_no_effect()
    {
        var undone = await UndoSwitchAsync(_all);

        Assert.Null(await _all.HandOverAsync(new WritePermit("eu", 8), s_stamp));

        Assert.Equal(undone.Permit, (await _all.ReadAsync(default)).Last);
    }

    [Fact]
    public async Task Hand_over_that_reached_one_witness_has_no_effect_after_an_undo()
    {
        var one = await ConnectAsync(0);
        var others = await ConnectAsync(1, 2);
        await Assert.ThrowsAsync<RegionException>(() => one.HandOverAsync(new WritePermit("eu", 8), s_stamp));

        var undone = await UndoSwitchAsync(others);

        Assert.Equal(undone.Permit, (await _all.ReadAsync(default)).Last);
        Assert.Null(await _all.LeaseAsync(new WritePermit("eu", 8), s_stamp, default));
    }

    [Fact]
    public async Task Promotion_is_rejected_if_the_active_region_has_written_since_the_check()
    {
        var outdated = await _all.ReadAsync(default);
        await _all.LeaseAsync(s_first, s_stamp with { Time = 200 }, default);
        var current = await UntilExpiredAsync();

        Assert.Null(await _all.StartEpochAsync("eu", outdated, default));
        Assert.NotNull(await _all.StartEpochAsync("eu", current, default));
    }

    // Votes that take longer than LeaseTtl do not count, so this method tries again, as an agent does.
    private static async Task<RegionLease> UndoSwitchAsync(RegionWitnesses witnesses)
    {
        RegionLease? lease = null;
        await Eventually.TrueAsync(
            async () =>
            {
                lease = await witnesses.AcquireAsync("us", await witnesses.ReadAsync(default), s_stamp, default);
                return lease is not null;
            },
            "the region has the lease under a new epoch");
        return lease!;
    }

    private async Task<WitnessRecord> UntilExpiredAsync()
    {
        foreach (var node in _redis.Topology.LockNodes)
        {
            await Eventually.TrueAsync(
                async () => await _redis[node].ExecuteAsync(default, "GET", "active-region") is null, "the lease has expired");
        }
        return await _all.ReadAsync(default);
    }

    private async Task<RegionWitnesses> ConnectAsync(params int[] reached)
    {
        var nodes = _redis.Topology.LockNodes
            .Select((node, index) => reached.Contains(index) ? _redis.Topology.ConnectionStringOf(node) : $"127.0.0.1:{index + 1}");
        var options = new RegionOptions { LeaseTtl = TimeSpan.FromSeconds(2), Witnesses = string.Join(';', nodes) };
        if (reached.Length == _redis.Topology.LockNodes.Count)
        {
            // A slow witness must not count as unavailable. The other clients would wait this long for a missing one.
            options.NodeTimeout = Eventually.DefaultBound;
        }
        var client = new RegionWitnesses(options, TimeProvider.System);
        _clients.Add(client);
        await Eventually.TrueAsync(() => client.Ready == reached.Length, "the witnesses are ready");
        return client;
    }
}
