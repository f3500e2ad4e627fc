using System.Net;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Fast.Failover;

/// <summary>Tests how many replicas must acknowledge a write, given the reports from the Sentinels and the primary.</summary>
public sealed class PromotableReplicasTests
{
    private static readonly IPEndPoint s_primary = new(IPAddress.Loopback, 1);
    private static readonly Dictionary<string, long> s_none = [];

    private readonly FakeTimeProvider _clock = new();
    private readonly PromotableReplicas _replicas;

    public PromotableReplicasTests() => _replicas = new(_clock);

    [Fact]
    public void Replica_lists_from_different_Sentinels_are_merged()
    {
        Heard(1, [InSync("a")]);
        Heard(2, [InSync("b")]);
        Assert.Equal(2, _replicas.Of(s_primary, s_none, majority: 2).Count);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Replica_counts_as_soon_as_it_connects_even_before_Sentinels_report_it(bool wasPrimary)
    {
        var (asked, since) = (1000, 2000);
        Heard(1, [InSync("a"), new("b", IsInSync: false, IsOutOfSync: !wasPrimary, asked)]);
        Assert.Equal(1, _replicas.Of(s_primary, s_none, majority: 1).Count);
        Assert.Equal(2, _replicas.Of(s_primary, new Dictionary<string, long> { ["b"] = since }, majority: 1).Count);
    }

    [Theory]
    [InlineData(true, 1)]
    [InlineData(false, 2)]
    public void Disconnected_replica_is_not_counted_as_promotable_unless_already_promoted(bool isReplica,
        int expected)
    {
        Heard(1, [InSync("a"), new("b", IsInSync: false, IsOutOfSync: isReplica, AskedAt: 3000)]);
        Assert.Equal(expected, _replicas.Of(s_primary, new Dictionary<string, long> { ["b"] = 2000 }, majority: 1).Count);
    }

    [Fact]
    public void Replica_that_Sentinels_report_as_down_is_not_counted()
    {
        Heard(1, [InSync("a")]);
        Heard(2, [InSync("a")]);
        Assert.Equal(1, _replicas.Of(s_primary, new Dictionary<string, long> { ["a"] = 1, ["b"] = 1 }, majority: 2).Count);
    }

    [Theory]
    [InlineData("master", 1)]
    [InlineData("master,s_down", 2)]
    public void Replica_excluded_from_failover_is_counted_only_when_a_failover_may_be_near(string flags, int expected)
    {
        Heard(1, [InSync("a"), InSync("b") with { IsExcluded = true }], flags);
        Assert.Equal(expected, _replicas.Of(s_primary, new Dictionary<string, long> { ["a"] = 1, ["b"] = 1 }, majority: 1).Count);
    }

    [Fact]
    public void No_replica_is_dropped_from_the_count_while_the_primary_is_reported_down()
    {
        Heard(1, [InSync("a")]);
        Heard(1, [], flags: "master,s_down");
        Assert.Equal(1, _replicas.Of(s_primary, s_none, majority: 1).Count);
    }

    [Fact]
    public void Replica_count_is_unknown_for_a_primary_that_no_Sentinel_has_reported()
    {
        Heard(1, [InSync("a")]);
        _replicas.Reset(s_primary);
        Assert.Equal(0, _replicas.Of(s_primary, new Dictionary<string, long> { ["a"] = 1 }, majority: 1).Count);
    }

    [Fact]
    public void Reports_from_a_removed_Sentinel_are_ignored()
    {
        Heard(1, [InSync("a"), InSync("lost")]);
        Heard(2, [InSync("a")]);
        _replicas.RemoveSentinel("sentinel-1");
        Assert.Equal(1, _replicas.Of(s_primary, new Dictionary<string, long> { ["a"] = 1, ["lost"] = 1 }, majority: 2).Count);
    }

    [Fact]
    public void Replica_count_is_complete_when_all_listed_replicas_are_connected()
    {
        Heard(1, [InSync("a"), InSync("b")]);
        Assert.False(_replicas.Of(s_primary, s_none, majority: 1).IsComplete);
        Assert.False(_replicas.Of(s_primary, Following("a"), majority: 1).IsComplete);
        Assert.True(_replicas.Of(s_primary, Following("a", "b", "down"), majority: 1).IsComplete);
        // A known replica without a link may reconnect, so the count is incomplete.
        Heard(1, [InSync("a"), new("b", IsInSync: false, IsOutOfSync: true, AskedAt: 3000)]);
        Assert.False(_replicas.Of(s_primary, Following("a", "b"), majority: 1).IsComplete);
        // The same applies to a replica that only one Sentinel has reported.
        Heard(1, [InSync("a"), InSync("b")]);
        Heard(2, [InSync("a"), InSync("new")]);
        Assert.False(_replicas.Of(s_primary, Following("a", "b"), majority: 2).IsComplete);
    }

    [Fact]
    public void Cached_replica_count_is_invalidated_by_a_new_Sentinel_report_or_quorum()
    {
        Heard(1, [InSync("a")]);
        var count = _replicas.Of(s_primary, Following("a"), majority: 1);
        Assert.True(_replicas.IsCurrent(count, majority: 1));
        Assert.False(_replicas.IsCurrent(count, majority: 2));
        Heard(2, [InSync("a")]);
        Assert.False(_replicas.IsCurrent(count, majority: 1));
        count = _replicas.Of(s_primary, Following("a"), majority: 1);
        _replicas.RemoveSentinel("sentinel-2");
        Assert.False(_replicas.IsCurrent(count, majority: 1));
        count = _replicas.Of(s_primary, Following("a"), majority: 1);
        _replicas.Reset(s_primary);
        Assert.False(_replicas.IsCurrent(count, majority: 1));
        // The default value does not come from a count, so it is not current either.
        Assert.False(_replicas.IsCurrent(default, majority: 0));
    }

    [Fact]
    public void Cached_replica_count_expires_when_the_Sentinel_reports_become_stale()
    {
        Heard(1, [InSync("a"), InSync("b")]);
        Heard(2, [InSync("a")]);
        var count = _replicas.Of(s_primary, s_none, majority: 1);
        _clock.Advance(TimeSpan.FromSeconds(4.9));
        Assert.True(_replicas.IsCurrent(count, majority: 1));
        Heard(2, [InSync("a")]);
        count = _replicas.Of(s_primary, s_none, majority: 1);
        Assert.Equal(2, count.Count);

        _clock.Advance(TimeSpan.FromSeconds(0.1));

        Assert.False(_replicas.IsCurrent(count, majority: 1));
        Assert.Equal(1, _replicas.Of(s_primary, s_none, majority: 1).Count);
        // Too few Sentinels have reported recently, so all replicas count. Only a new report can change this, so the count does not expire.
        Assert.Equal(long.MaxValue, _replicas.Of(s_primary, s_none, majority: 2).ValidUntil);
    }

    private static Dictionary<string, long> Following(params string[] names) => names.ToDictionary(n => n, _ => 2000L);

    private static SentinelReplicaView InSync(string name) => new(name, IsInSync: true, IsOutOfSync: false, AskedAt: 1000);

    private void Heard(int sentinel, SentinelReplicaView[] replicas, string flags = "master")
        => _replicas.Apply(new SentinelView($"sentinel-{sentinel}", s_primary, 1, flags, 2, replicas, [], _clock.GetTimestamp()));
}
