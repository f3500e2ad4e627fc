using System.Globalization;
using System.Net;
using AspireRedis.Coordination.Connection;

namespace AspireRedis.Coordination.Tests.Connection.Sentinel;

/// <summary>Tests which Sentinels count towards the majority. The Sentinels are named <c>a</c>, <c>b</c> and so on.</summary>
[Trait("Speed", "Fast")]
public sealed class SentinelRosterTests
{
    private static readonly TimeSpan s_patience = SentinelRoster.AbsenceTimeout;

    private readonly SentinelRoster _roster = new();

    [Fact]
    public void No_majority_exists_before_the_first_Sentinel_replies()
    {
        Assert.Empty(Look(TimeSpan.Zero));
        Assert.Equal(int.MaxValue, _roster.Majority);
    }

    [Fact]
    public void Sentinels_that_only_this_process_cannot_reach_stay_in_the_roster()
    {
        Look(TimeSpan.Zero, "a:bcde");
        Assert.Equal(3, _roster.Majority);
        Assert.Empty(Look(10 * s_patience, "a:bcde", "b:acde"));
        Assert.Equal(3, _roster.Majority);
        Assert.Equal([Port('c'), Port('d'), Port('e')], _roster.Unreachable.Cast<IPEndPoint>().Select(e => e.Port).Order());
    }

    [Fact]
    public void Replaced_Sentinels_are_removed_after_their_peers_stop_listing_them_for_a_while()
    {
        Look(TimeSpan.Zero, "a:bcxyz", "b:acxyz", "c:abxyz", "x:abcyz", "y:abcxz", "z:abcxy");
        Assert.Equal(4, _roster.Majority);
        // The old Sentinels have been killed, but the new ones still list them.
        Assert.Empty(Look(10 * s_patience, "x:abcyz", "y:abcxz", "z:abcxy"));
        Assert.Equal(4, _roster.Majority);

        Assert.Empty(Look(11 * s_patience, "x:yz", "y:xz", "z:abcxy"));
        Assert.Empty(Look(11.9 * s_patience, "x:yz", "y:xz", "z:abcxy"));
        Assert.Equal(4, _roster.Majority);

        Assert.Equal(["a", "b", "c"], Look(12 * s_patience, "x:yz", "y:xz", "z:abcxy").Order());
        Assert.Equal(2, _roster.Majority);
        Assert.False(_roster.IsKnown(At('a')));
        Assert.True(_roster.IsKnown(At('x')));
    }

    [Fact]
    public void SENTINEL_RESET_removes_no_Sentinel_that_is_rediscovered_in_time()
    {
        Look(TimeSpan.Zero, "a:bc");
        Assert.Empty(Look(0.5 * s_patience, "a:"));
        Assert.Empty(Look(0.9 * s_patience, "a:bc"));
        Assert.Empty(Look(1.6 * s_patience, "a:"));
        Assert.Equal(2, _roster.Majority);
    }

    [Fact]
    public void No_Sentinel_is_removed_while_all_are_unreachable()
    {
        Look(TimeSpan.Zero, "a:bc");
        Look(0.5 * s_patience);
        Look(20 * s_patience);
        Assert.Empty(Look(21 * s_patience, "a:"));
    }

    [Fact]
    public void Sentinel_that_restarts_without_its_config_file_is_not_a_majority_by_itself()
    {
        Look(TimeSpan.Zero, "a:bc");
        Look(s_patience, "d:");
        Look(2 * s_patience, "d:");
        Assert.Equal(2, _roster.Majority);
    }

    [Fact]
    public void Sentinel_stays_in_the_roster_while_half_of_the_responding_ones_list_it()
    {
        Look(TimeSpan.Zero, "a:bc", "b:ac");
        Look(s_patience, "a:bc", "b:a");
        Assert.Empty(Look(3 * s_patience, "a:bc", "b:a"));
    }

    [Fact]
    public void New_Sentinel_at_the_same_address_replaces_the_old_one_once_its_peers_list_it()
    {
        var d = View("d:bc");
        Look(TimeSpan.Zero, "a:bc", "b:ac", "c:ab");
        Assert.Equal(["a"], _roster.Refresh([(At('a'), d), (At('b'), View("b:dc", d: 'a')), (At('c'), View("c:db", d: 'a'))],
            TimeSpan.FromSeconds(1)));
        Assert.Equal(2, _roster.Majority);
    }

    [Fact]
    public void Sentinel_known_by_both_host_name_and_IP_address_is_counted_once()
    {
        _roster.Refresh([(new DnsEndPoint("sentinel", 1), View("a:bc")), (At('a'), View("a:bc"))], TimeSpan.Zero);
        Assert.Equal(2, _roster.Majority);
    }

    /// <summary>
    /// Applies the replies from several Sentinels. <c>a:bc</c> means that Sentinel <c>a</c> replied and listed <c>b</c> and <c>c</c>.
    /// </summary>
    private IReadOnlyList<string> Look(TimeSpan now, params string[] answers)
        => _roster.Refresh([.. answers.Select(a => ((EndPoint)At(a[0]), View(a)))], now);

    /// <param name="answer">The Sentinel that replied, followed by the Sentinels that it listed.</param>
    /// <param name="d">The Sentinel that has the address of <c>d</c>.</param>
    private static SentinelView View(string answer, char d = 'd')
        => new(answer[..1], At('p'), 1, "master", Quorum: 2, [],
            [.. answer[2..].Select(c => (c.ToString(CultureInfo.InvariantCulture), (EndPoint)At(c == 'd' ? d : c)))], 0);

    private static int Port(char sentinel) => 1000 + sentinel;

    private static IPEndPoint At(char sentinel) => new(IPAddress.Loopback, Port(sentinel));
}
