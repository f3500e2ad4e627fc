using System.Net;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Connection;

/// <summary>Tests which replicas a write waits for. Replica A acknowledges the writes, and replica B is the one in doubt.</summary>
[Trait("Speed", "Fast")]
public sealed class ReplicaAckPolicyTests
{
    private const long Write = 1000;

    private static readonly EndPoint s_primary = new IPEndPoint(IPAddress.Loopback, 1);
    private static readonly EndPoint s_a = new IPEndPoint(IPAddress.Loopback, 2);
    private static readonly EndPoint s_b = new IPEndPoint(IPAddress.Loopback, 3);
    private static readonly EndPoint s_c = new IPEndPoint(IPAddress.Loopback, 4);
    private static readonly ReplicaOffset s_aHasWrite = new(s_a, Write);
    private static readonly ReportedReplica s_bRuns = new(s_b, ReplicaState.Running);
    private static readonly ReportedReplica s_bIsDown = new(s_b, ReplicaState.Down);

    private readonly FakeTimeProvider _clock = new();
    private readonly SentinelReplicas _sentinels = new();
    private readonly DurableWriterOptions _options = new();
    private ReplicaAckPolicy _policy;

    public ReplicaAckPolicyTests() => _policy = new(_options, _clock);

    [Fact]
    public void Write_needs_a_replica_even_if_all_have_stopped_counting()
    {
        MajorityReports(new(s_a, ReplicaState.Down, Priority: 0), new(s_b, ReplicaState.Down, Priority: 0));

        var verdict = Decide();

        Assert.Empty(verdict.Awaited);
        Assert.False(verdict.IsDurable);
    }

    [Fact]
    public void Listed_address_of_two_replicas_has_a_write_only_if_both_have_it()
    {
        ReplicaOffset behind = new(s_a, Write - 1);
        Assert.False(Decide(behind, s_aHasWrite).IsDurable);

        _clock.Advance(TimeSpan.FromSeconds(3));
        Report(sentinel: 1, [new(s_a, ReplicaState.Running)]);
        Report(sentinel: 2, [new(s_a, ReplicaState.Running)]);

        Assert.Equal([s_a], Decide(s_aHasWrite, behind).Awaited);
        Assert.Equal(2, Decide(s_aHasWrite, s_aHasWrite).Acknowledged);
    }

    [Fact]
    public void Replica_that_is_down_counts_until_a_majority_reports_it()
    {
        Report(sentinel: 1, [new(s_a, ReplicaState.Running), s_bIsDown]);
        Assert.Equal([s_b], Decide(s_aHasWrite).Awaited);

        _clock.Advance(TimeSpan.FromHours(1));
        Report(sentinel: 1, [new(s_a, ReplicaState.Running), s_bIsDown]);
        Assert.Equal([s_b], Decide(s_aHasWrite).Awaited);

        Report(sentinel: 2, [new(s_a, ReplicaState.Running), s_bIsDown]);
        Assert.True(Decide(s_aHasWrite).IsDurable);
    }

    [Fact]
    public void Replica_counts_again_when_the_reports_have_become_old()
    {
        MajorityReports(s_bIsDown);
        Assert.True(Decide(s_aHasWrite).IsDurable);

        _clock.Advance(TimeSpan.FromSeconds(5));

        Assert.Equal([s_b], Decide(s_aHasWrite).Awaited);
    }

    [Fact]
    public void Sentinel_that_considers_the_primary_down_gives_no_evidence()
    {
        MajorityReports(s_bIsDown);

        _sentinels.Apply(View(sentinel: 2, [new(s_a, ReplicaState.Running), s_bIsDown]) with { SinceReply = null });

        Assert.Equal([s_b], Decide(s_aHasWrite).Awaited);
    }

    [Fact]
    public void Server_that_a_Sentinel_names_as_the_primary_counts()
    {
        Report(sentinel: 1, [new(s_a, ReplicaState.Running)]);

        _sentinels.Apply(View(sentinel: 2, [new(s_a, ReplicaState.Running)]) with { Primary = s_b });

        Assert.Equal([s_b], Decide(s_aHasWrite).Awaited);
    }

    [Theory]
    [InlineData(0, true)]
    [InlineData(1500, false)]
    public void Silent_replica_stops_counting_only_if_the_voters_still_reach_the_primary(int sinceReply, bool isDurable)
    {
        MajorityReports(s_bRuns);
        Assert.False(Decide(s_aHasWrite).IsDurable);
        _clock.Advance(TimeSpan.FromSeconds(2));

        foreach (var sentinel in new[] { 1, 2 })
        {
            var view = View(sentinel, [new(s_a, ReplicaState.Running), s_bRuns]);
            _sentinels.Apply(view with { SinceReply = TimeSpan.FromMilliseconds(sinceReply) });
        }

        Assert.Equal(isDurable, Decide(s_aHasWrite).IsDurable);
    }

    [Fact]
    public void Slow_replica_counts_as_long_as_it_makes_progress()
    {
        for (var offset = 1; offset <= 5; offset++)
        {
            _clock.Advance(TimeSpan.FromSeconds(2));
            MajorityReports(s_bRuns);

            Assert.Equal([s_b], Decide(s_aHasWrite, new(s_b, offset)).Awaited);
        }
    }

    [Theory]
    [InlineData(nameof(ReplicaState.Promoted), 100, 0)]
    [InlineData(nameof(ReplicaState.Running), 50, 0)]
    [InlineData(nameof(ReplicaState.Running), 100, Write + 1)]
    [InlineData(nameof(ReplicaState.Down), 100, Write + 1)]
    public void Silent_replica_keeps_counting_if_Sentinel_would_prefer_it(string state, long priority, long offset)
    {
        var preferred = new ReportedReplica(s_b, Enum.Parse<ReplicaState>(state), priority, offset);
        MajorityReports(preferred);
        Decide(s_aHasWrite);

        _clock.Advance(TimeSpan.FromMinutes(1));
        MajorityReports(preferred);

        Assert.Equal([s_b], Decide(s_aHasWrite).Awaited);
    }

    [Theory]
    [InlineData(nameof(ReplicaState.Running), 0)]
    [InlineData(nameof(ReplicaState.Down), 100)]
    public void Missing_replica_keeps_counting_if_no_other_one_could_be_promoted(string state, long priority)
    {
        MajorityReports(new(s_a, Enum.Parse<ReplicaState>(state), priority), s_bIsDown);

        Assert.Equal([s_b], Decide(s_aHasWrite).Awaited);
    }

    [Fact]
    public void Former_primary_counts_only_when_it_has_connected()
    {
        MajorityReports(new ReportedReplica(s_b, ReplicaState.Unseen));
        Assert.Equal([s_b], Decide(s_aHasWrite).Awaited);

        _sentinels.Apply(View(sentinel: 1, []) with { Primary = s_b });
        _sentinels.Apply(View(sentinel: 2, []) with { Primary = s_b });
        MajorityReports(new ReportedReplica(s_b, ReplicaState.Unseen));

        Assert.True(Decide(s_aHasWrite).IsDurable);
        Assert.Equal([s_b], Decide(s_aHasWrite, new(s_b, Write - 1)).Awaited);
    }

    [Fact]
    public void Replica_with_priority_0_is_not_awaited()
    {
        MajorityReports(s_bRuns with { Priority = 0 });

        Assert.True(Decide(s_aHasWrite, new(s_b, Write - 1)).IsDurable);
        Assert.Equal(1, _policy.ReplicasToWaitFor);
    }

    [Fact]
    public void New_replica_counts_before_it_is_reported_and_replaces_no_listed_one()
    {
        MajorityReports(s_bRuns);

        Assert.Equal([s_c], Decide(s_aHasWrite, new(s_b, Write), new(s_c, Write - 1)).Awaited);
        Assert.Equal([s_b], Decide(s_aHasWrite, new(s_c, Write)).Awaited);
    }

    [Fact]
    public void Replica_that_an_operator_has_removed_is_forgotten()
    {
        MajorityReports(s_bRuns);
        Decide(s_aHasWrite, new(s_b, Write));

        Report(sentinel: 1, [new(s_a, ReplicaState.Running)]);
        Assert.Equal([s_b], Decide(s_aHasWrite).Awaited);
        Report(sentinel: 2, [new(s_a, ReplicaState.Running)]);
        Assert.True(Decide(s_aHasWrite).IsDurable);

        _clock.Advance(TimeSpan.FromHours(1));
        Assert.True(Decide(s_aHasWrite).IsDurable);
    }

    [Fact]
    public void Replicas_behind_NAT_are_compared_by_number()
    {
        MajorityReports(s_bRuns);
        var first = new ReplicaOffset(new IPEndPoint(IPAddress.Parse("192.0.2.1"), 2), Write);
        var second = new ReplicaOffset(new IPEndPoint(IPAddress.Parse("192.0.2.1"), 3), Write);

        Assert.True(Decide(first, second).IsDurable);
        Assert.False(Decide(second).IsDurable);

        MajorityReports(s_bIsDown);
        Assert.True(Decide(second).IsDurable);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Without_voters_a_missing_replica_counts_until_the_timeout(bool isNewProcess)
    {
        if (isNewProcess)
        {
            _options.Replicas = 2;
            _policy = new(_options, _clock);
        }
        else
        {
            Assert.True(DecideWithoutVoters(s_aHasWrite, new(s_b, Write)).IsDurable);
        }

        Assert.Equal(2, DecideWithoutVoters(s_aHasWrite).Required);
        _clock.Advance(_options.ReplicaLossTimeout);
        Assert.False(DecideWithoutVoters(s_aHasWrite).IsDurable);
        _clock.Advance(TimeSpan.FromSeconds(1));
        Assert.True(DecideWithoutVoters(s_aHasWrite).IsDurable);
    }

    [Fact]
    public void Without_voters_a_replica_may_return_at_another_address()
    {
        DecideWithoutVoters(s_aHasWrite, new(s_b, Write));

        Assert.True(DecideWithoutVoters(s_aHasWrite, new(s_c, Write)).IsDurable);
    }

    [Theory]
    [InlineData(2, false)]
    [InlineData(1, true)]
    public void After_a_reconnect_only_a_configured_replica_counts_again(int configured, bool isDurable)
    {
        _options.Replicas = configured;
        DecideWithoutVoters(s_aHasWrite, new(s_b, Write));
        DecideWithoutVoters(s_aHasWrite);
        _clock.Advance(TimeSpan.FromHours(1));

        _policy.OnReconnected(isPromoted: false);

        Assert.Equal(isDurable, DecideWithoutVoters(s_aHasWrite).IsDurable);
    }

    [Fact]
    public void After_a_promotion_the_former_primary_does_not_stand_in_for_the_other_replica()
    {
        DecideWithoutVoters(s_aHasWrite, new(s_b, Write));

        _policy.OnReconnected(isPromoted: true);

        Assert.False(DecideWithoutVoters(new ReplicaOffset(s_primary, Write)).IsDurable);
    }

    [Fact]
    public void After_a_promotion_one_replica_less_counts_until_all_are_back()
    {
        DecideWithoutVoters(s_aHasWrite, new(s_b, Write));

        _policy.OnReconnected(isPromoted: true);

        Assert.True(DecideWithoutVoters(s_aHasWrite).IsDurable);
        Assert.True(_policy.HasSilentReplica);
        Assert.True(DecideWithoutVoters(s_aHasWrite, new(s_primary, Write)).IsDurable);
        Assert.Equal([s_primary], DecideWithoutVoters(s_aHasWrite).Awaited);
    }

    [Theory]
    [InlineData("master", "slave,fail", true)]
    [InlineData("master", "slave", false)]
    [InlineData("master,fail?", "slave,fail", false)]
    public void Cluster_replica_stops_counting_when_most_primaries_report_it_down(
        string primaryFlags,
        string replicaFlags,
        bool isDurable)
    {
        var cluster = new ClusterReplicas();
        cluster.Apply(ClusterReport("myself,master", "master", "slave,fail"));
        Assert.False(_policy.Decide([s_aHasWrite], Write, cluster.About("p")).IsDurable);

        cluster.Apply(ClusterReport(primaryFlags, "myself,master", replicaFlags));

        Assert.Equal(isDurable, _policy.Decide([s_aHasWrite], Write, cluster.About("p")).IsDurable);
    }

    private ClusterView ClusterReport(string primaryFlags, string secondPrimaryFlags, string replicaFlags)
    {
        var text = $"""
            p 127.0.0.1:1@11 {primaryFlags} - 0 0 1 connected 0-99
            a 127.0.0.1:2@12 slave p 0 0 1 connected
            b 127.0.0.1:3@13 {replicaFlags} p 0 0 1 connected
            q 127.0.0.1:5@15 {secondPrimaryFlags} - 0 0 2 connected 100-199
            r 127.0.0.1:6@16 master - 0 0 3 connected 200-16383
            """;
        return ClusterView.Parse(text, s_primary) with { At = _clock.GetTimestamp() };
    }

    private AckVerdict Decide(params ReplicaOffset[] connected)
        => _policy.Decide(connected, Write, _sentinels.About(s_primary));

    private AckVerdict DecideWithoutVoters(params ReplicaOffset[] connected)
        => _policy.Decide(connected, Write, ReplicaEvidence.None);

    private void MajorityReports(ReportedReplica b) => MajorityReports(new(s_a, ReplicaState.Running), b);

    private void MajorityReports(ReportedReplica a, ReportedReplica b)
    {
        Report(sentinel: 1, [a, b]);
        Report(sentinel: 2, [a, b]);
    }

    private void Report(int sentinel, ReportedReplica[] replicas) => _sentinels.Apply(View(sentinel, replicas));

    private SentinelView View(int sentinel, ReportedReplica[] replicas)
        => new($"sentinel-{sentinel}", s_primary, 1, "master", Quorum: 2, replicas, [], _clock.GetTimestamp())
        {
            SinceReply = TimeSpan.Zero,
        };
}
