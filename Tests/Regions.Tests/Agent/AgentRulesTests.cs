using System.Net;
using AspireRedis.Coordination.Connection;

namespace AspireRedis.Regions.Tests.Agent;

/// <summary>Tests the decisions of both roles with the default options. Region a is active, in epoch 7.</summary>
public sealed class AgentRulesTests
{
    private const string Stamp = "a 7 100 run id";
    private const int PortInA = 5;
    private const int PortInB = 7;

    private static readonly WritePermit s_permit = new("a", 7);
    private static readonly WitnessRecord s_record = new(s_permit, "a") { Stamp = RegionStamp.Parse(Stamp) };
    private static readonly ActiveRules s_active = new(new RegionOptions());

    [Theory]
    [InlineData(false, 2000, nameof(ActiveAction.Wait))]
    [InlineData(false, 2001, nameof(ActiveAction.LetLeaseExpire))]
    [InlineData(true, 19_000, nameof(ActiveAction.Wait))]
    [InlineData(true, 19_001, nameof(ActiveAction.LetLeaseExpire))]
    public void Region_without_a_primary_waits_longer_if_a_replica_responds(bool hasReplica, int elapsed, string expected)
    {
        var nodes = new RegionNodes("a", hasReplica ? [Server(source: PortInA)] : [], []);

        Assert.Equal(expected, s_active.WithoutServer(nodes, TimeSpan.FromMilliseconds(elapsed)).ToString());
    }

    [Fact]
    public void Checked_primary_keeps_its_permit()
        => Assert.Equal(ActiveAction.RenewPermit, s_active.WithServer(Server(), s_record, TimeSpan.Zero));

    [Theory]
    [InlineData("a 7 100 other-run id")]
    [InlineData("a 7 99 run id")]
    public void Primary_with_a_foreign_or_old_stamp_is_checked_at_once(string stamp)
        => Assert.Equal(ActiveAction.Activate, s_active.WithServer(Server(stamp), s_record, TimeSpan.Zero));

    [Theory]
    [InlineData(Stamp + " closed", null)]
    [InlineData("b 6 100 run id", null)]
    [InlineData(Stamp, PortInB)]
    public void Unfinished_operation_gets_five_seconds(string stamp, int? source)
    {
        var server = Server(stamp, source);

        Assert.Equal(ActiveAction.Wait, s_active.WithServer(server, s_record, TimeSpan.FromMilliseconds(4999)));
        Assert.Equal(ActiveAction.Activate, s_active.WithServer(server, s_record, TimeSpan.FromSeconds(5)));
    }

    [Theory]
    [InlineData(7, 4001, Stamp, false)]
    [InlineData(7, 4000, Stamp, true)]
    [InlineData(6, 5000, Stamp, true)]
    [InlineData(7, 5000, "a 8 100 run id", true)]
    public void Lease_is_renewed_each_second_and_for_a_new_epoch(long epoch, int remaining, string stamp, bool expected)
        => Assert.Equal(
            expected, s_active.MustRenew(new("a", epoch), TimeSpan.FromMilliseconds(remaining), s_record, RegionStamp.Parse(stamp)));

    [Theory]
    [InlineData(true, "the Sentinel 127.0.0.1:1 does not monitor the region")]
    [InlineData(false, null)]
    public void Sentinel_without_a_primary_is_reported_if_it_responds(bool responds, string? expected)
        => Assert.Equal(expected, ActiveRules.FindProblem(new("a", [], [new SentinelState(Link(), responds, null, -1)])));

    [Theory]
    [InlineData(true, false, null, 2000, true)]
    [InlineData(false, false, null, 2000, false)]
    [InlineData(true, true, null, 2000, false)]
    [InlineData(true, false, "a", 2000, false)]
    [InlineData(true, false, null, 1999, false)]
    public void Standby_takes_over_only_from_a_lost_region(bool isAutomatic, bool responds, string? holder, int elapsed, bool expected)
    {
        var primary = responds ? Server() : null;
        var record = s_record with { Holder = holder };

        Assert.Equal(expected, Standby(isAutomatic).ShouldTakeOver(primary, record, TimeSpan.FromMilliseconds(elapsed)));
    }

    [Theory]
    [InlineData(PortInA, "down")]
    [InlineData(PortInB, "up")]
    [InlineData(null, "up")]
    public void Standby_without_a_link_to_the_active_region_is_reported(int? source, string link)
    {
        Assert.Null(Standby().FindProblem(Server(), Server(Stamp, PortInA, "up"), s_record));
        Assert.NotNull(Standby().FindProblem(Server(), Server(Stamp, source, link), s_record));
    }

    [Fact]
    public void Clock_of_the_standby_may_be_one_second_behind()
    {
        Assert.Null(FindProblem(expiry: 6000));
        Assert.Matches(@"127\.0\.0\.1:1 .*\b1 s\b", FindProblem(expiry: 6001));

        string? FindProblem(long expiry)
            => Standby().FindProblem(Server(), Server(source: PortInA), s_record with { PermitExpiry = expiry });
    }

    [Fact]
    public void Former_primary_is_a_primary_with_data_of_an_earlier_epoch()
    {
        const string Earlier = "b 6 100 run id";

        Assert.True(StandbyRules.IsFormerPrimary(Server(Earlier), s_permit));
        Assert.False(StandbyRules.IsFormerPrimary(Server(Earlier) with { IsEmpty = true }, s_permit));
        Assert.False(StandbyRules.IsFormerPrimary(Server(Earlier, PortInA), s_permit));
        Assert.False(StandbyRules.IsFormerPrimary(Server(), s_permit));
    }

    private static StandbyRules Standby(bool isAutomatic = false)
    {
        var options = RegionOptionsTests.Valid();
        options.Name = "b";
        options.PromoteAutomatically = isAutomatic;
        options.Validate(isService: false);
        return new StandbyRules(options, "a");
    }

    /// <summary>Describes a primary, or a replica of the port <paramref name="source"/>. Its clock shows zero.</summary>
    private static ServerState Server(string stamp = Stamp, int? source = null, string link = "up")
    {
        var role = source is null ? "master" : "slave";
        var info = $"run_id:run server_time_usec:0 role:{role} master_host:127.0.0.1 master_port:{source} master_link_status:{link}";
        return new ServerState(Link(), NodeFields.OfInfo(info.Replace(" ", "\r\n", StringComparison.Ordinal)), new NodeFields([]))
        {
            LinkState = null,
            Stamp = RegionStamp.Parse(stamp),
            Former = RegionStamp.None,
            HandOver = null,
            IsEmpty = false,
        };
    }

    private static NodeLink Link() => new(new IPEndPoint(IPAddress.Loopback, 1), null, new(), TimeSpan.FromSeconds(1));
}
