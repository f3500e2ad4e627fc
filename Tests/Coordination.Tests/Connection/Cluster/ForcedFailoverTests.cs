using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.Topology;
using StackExchange.Redis;
using Xunit.Abstractions;

namespace AspireRedis.Coordination.Tests.Connection.Cluster;

public sealed class ForcedFailoverTests(PatientClusterFixture redis, ITestOutputHelper output)
    : IClassFixture<PatientClusterFixture>
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(60);

    private string Forced => $"{redis.ConnectionString},failover=forced";

    [Fact]
    public async Task Forced_failover_replaces_a_killed_primary_before_the_cluster_detects_it()
    {
        await redis.Cluster.WaitUntilCompleteAsync();
        await using var one = await TestClient.ConnectAsync(Forced);
        // Uses two clients, both of which request the failover.
        await using var other = await TestClient.ConnectAsync(Forced);
        await using var writer = one.CreateWriter();
        var tag = Tags.OfAll(redis.Cluster)[0];
        await using var durable = new CountingLoad(one, $"durable:{tag}", writer);
        await using var plain = new CountingLoad(other, $"plain:{tag}");
        await Eventually.TrueAsync(() => durable.Succeeded > 50 && plain.Succeeded > 50, "both counters accept writes");
        var slot = KeySlot.Of(durable.Key);
        var primary = await redis.Cluster.PrimaryOfAsync(slot);
        plain.ForgetLongest();

        redis.Cluster[primary].Kill();

        await redis.Cluster.WaitForPrimaryOtherThanAsync(slot, primary);
        var before = plain.Succeeded;
        await Eventually.TrueAsync(() => plain.Succeeded > before + 50, "the shard accepts writes again");
        output.WriteLine($"blackout: {plain.Longest.TotalMilliseconds:0} ms");
        await redis.Cluster[primary].StartAsync();
        before = durable.Succeeded;
        await Eventually.TrueAsync(() => durable.Succeeded > before + 50, "a replica acknowledges writes again", s_bound);
        Assert.Null(await durable.CheckAsync(one));
        await redis.Cluster.WaitUntilCompleteAsync();
    }

    [Fact]
    public async Task Primary_is_not_failed_over_when_only_this_process_cannot_connect()
    {
        await redis.Cluster.WaitUntilCompleteAsync();
        var tag = Tags.OfAll(redis.Cluster)[2];
        var primary = await redis.Cluster.PrimaryOfAsync(KeySlot.Of(tag));
        var options = ConfigurationOptions.Parse(redis.Cluster.Topology.PlainConnectionString);
        // Maps the primary to a port that no server listens on.
        EndpointMap.Parse($"{primary.Address}=127.0.0.1:{PortAllocator.Next()}").ApplyTo(options);
        using var log = new LogLines();
        await using var refused = await RedisDeployment.ConnectClusterAsync(options, log, forcesFailover: true);

        await Eventually.TrueAsync(() => log.Lines.Any(l => l.Text.Contains("The cluster itself decides whether to fail over",
            StringComparison.Ordinal)),
            "the client does not force a failover");

        Assert.Equal(primary, await redis.Cluster.PrimaryOfAsync(KeySlot.Of(tag)));
    }

    [Theory]
    [InlineData("a:1,topology=cluster,failover=forced", "a:1", true)]
    [InlineData("a:1,Topology = Cluster, password=x=y,Failover=Forced", "a:1, password=x=y", true)]
    [InlineData("a:1,topology=cluster", "a:1", false)]
    public void Connection_string_can_enable_forced_failover(string text, string rest, bool isForced)
    {
        Assert.True(RedisConnectionString.IsOfCluster(text, out var read, out var forcesFailover));
        Assert.Equal((rest, isForced), (read, forcesFailover));
    }

    [Theory]
    [InlineData("a:1,topology=cluster,failover=sometimes", "'sometimes' for 'failover'")]
    [InlineData("a:1,failover=forced", "requires 'topology=cluster'")]
    public void Error_names_an_unsupported_cluster_setting_in_the_connection_string(string text, string said)
        => Assert.Contains(said, Assert.Throws<ArgumentException>(() => RedisConnectionString.IsOfCluster(text, out _)).Message,
            StringComparison.Ordinal);

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Frozen_primary_does_not_trigger_a_forced_failover()
    {
        await redis.Cluster.WaitUntilCompleteAsync();
        await using var client = await TestClient.ConnectAsync(Forced);
        var tag = Tags.OfAll(redis.Cluster)[1];
        await using var plain = new CountingLoad(client, $"frozen:{tag}");
        await Eventually.TrueAsync(() => plain.Succeeded > 50, "the counter accepts writes");
        var primary = await redis.Cluster.PrimaryOfAsync(KeySlot.Of(plain.Key));

        redis.Cluster[primary].Freeze();
        // Waits long enough for a forced failover. A suspended primary must not cause one.
        await Eventually.TrueAsync(() => plain.Longest > TimeSpan.FromSeconds(2), "writes are delayed");
        redis.Cluster[primary].Thaw();

        var before = plain.Succeeded;
        await Eventually.TrueAsync(() => plain.Succeeded > before + 50, "the counter accepts writes again");
        Assert.Equal(primary, await redis.Cluster.PrimaryOfAsync(KeySlot.Of(plain.Key)));
    }

    /// <summary>Tests a forced failover away from a running primary, as if both witnesses were wrong.</summary>
    [Fact]
    [Trait("Speed", "Long")]
    public async Task Forced_failover_of_a_live_primary_loses_no_replicated_write()
    {
        await redis.Cluster.WaitUntilCompleteAsync();
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter();
        var tag = Tags.OfAll(redis.Cluster)[1];
        await using var durable = new CountingLoad(client, $"replaced:{tag}", writer);
        await Eventually.TrueAsync(() => durable.Succeeded > 50, "the counter accepts writes");
        var primary = await redis.Cluster.PrimaryOfAsync(KeySlot.Of(durable.Key));
        var replica = redis.Cluster.Topology.Nodes.First(
            n => n != primary && RedisClusterTopology.ShardOf(n) == RedisClusterTopology.ShardOf(primary));

        await redis.Cluster[replica].ExecuteAsync(default, "CLUSTER", "FAILOVER", "FORCE");
        await redis.Cluster.WaitForPrimaryOtherThanAsync(KeySlot.Of(durable.Key), primary);

        var before = durable.Succeeded;
        await Eventually.TrueAsync(() => durable.Succeeded > before + 50, "the former primary acknowledges writes as a replica", s_bound);
        Assert.Null(await durable.CheckAsync(client));
        await redis.Cluster.WaitUntilCompleteAsync();
    }
}
