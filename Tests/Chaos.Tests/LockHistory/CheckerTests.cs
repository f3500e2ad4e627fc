using AspireRedis.Chaos.LockHistory.Checking;

namespace AspireRedis.Chaos.Tests.LockHistory;

/// <summary>Tests that the checker for lock histories detects every violation, and reports no violations in correct histories.</summary>
public sealed class CheckerTests
{
    private static readonly CheckerOptions s_strict = HistoryBuilder.Options with { StoreKeepsAnswered = true };

    private static HistoryBuilder History => new();

    [Fact]
    public void Checker_accepts_holders_that_do_not_overlap() => Right(History
        .Holds("c1.1", 1, token: 10, invoked: 0, acquired: 10, release: 50).Writes("c1.1", 1, 10, at: 20)
        .Holds("c2.1", 1, token: 11, invoked: 5, acquired: 60, release: 90, queued: 8).Writes("c2.1", 1, 11, at: 70)
        .Holds("c1.1", 2, token: 12, invoked: 55, acquired: 91, release: 95, queued: 57));

    [Fact]
    public void Checker_detects_duplicate_fencing_tokens() => Wrong(Rule.Tokens, "same token", History
        .Holds("c1.1", 1, 10, 0, 10, release: 20).Holds("c2.1", 1, 10, 15, 30, release: 40));

    [Fact]
    public void Checker_detects_a_decreasing_fencing_token() => Wrong(Rule.Tokens, "larger token", History
        .Holds("c1.1", 1, 11, 0, 10, release: 20).Holds("c2.1", 1, 10, 15, 30, release: 40).Holds("c3.1", 1, 12, 41, 42, release: 43));

    [Fact]
    public void Checker_detects_a_decreasing_fencing_token_across_a_failover()
        => Wrong(Rule.Tokens, "larger token", History
            .Holds("c1.1", 1, 11, 0, 10, release: 20).Fault(21, 28, 29, "redis-2").Holds("c2.1", 1, 10, 30, 40, release: 50));

    [Fact]
    public void Checker_detects_two_simultaneous_holders() => Wrong(Rule.Exclusion, "for 10 ms", History
        .Holds("c1.1", 1, 10, 0, 10, release: 50).Holds("c2.1", 1, 11, 5, 40, release: 90));

    [Fact]
    public void Checker_detects_overlapping_leases_that_were_not_granted_consecutively()
        => Wrong(Rule.Exclusion, "c1.1.1 (token 10) and c3.1.1 (token 12)", History
            .Holds("c1.1", 1, 10, 0, 10, release: 100)
            // This lease is lost immediately, so it does not overlap with any other lease.
            .Holds("c2.1", 1, 11, 5, 20, release: 30, until: 15)
            .Holds("c3.1", 1, 12, 40, 50, release: 60));

    [Fact]
    public void Checker_detects_leases_held_in_a_different_order_than_their_fencing_tokens()
        => Wrong(Rule.Exclusion, "held the lease before", History
            .Holds("c1.1", 1, 11, 0, 10, release: 20).Holds("c2.1", 1, 10, 5, 30, release: 40));

    [Fact]
    public void Checker_treats_a_frozen_process_as_the_holder_until_its_lease_expires()
        => Wrong(Rule.Exclusion, "both considered themselves the holder", History
            .Holds("c1.1", 1, 10, 0, 10, release: null, until: 1000).Frozen("c1.1", 20, 5000).Loses("c1.1", 1, 5001)
            .Holds("c2.1", 1, 11, 5, 900, release: 950));

    [Fact]
    public void Checker_accepts_a_frozen_holder_that_notices_its_lost_lease_on_resuming() => Right(History
        .Holds("c1.1", 1, 10, 0, 10, release: 5010, until: 1000).Frozen("c1.1", 20, 5000).Loses("c1.1", 1, 5001)
        .Holds("c2.1", 1, 11, 5, 1020, release: 1050).Writes("c2.1", 1, 11, at: 1030).Writes("c1.1", 1, 10, at: 5002, accepted: false));

    [Fact]
    public void Checker_detects_a_frozen_holder_that_still_uses_its_expired_lease_on_resuming()
        => Wrong(Rule.Exclusion, "both considered themselves the holder", History
            .Holds("c1.1", 1, 10, 0, 10, release: 5010, until: 1000).Frozen("c1.1", 20, 5000).Believes("c1.1", 1, 5001, until: 6000)
            .Holds("c2.1", 1, 11, 5, 1020, release: 1050));

    [Fact]
    public void Checker_does_not_treat_a_dead_process_as_a_holder() => Right(History
        .Holds("c1.1", 1, 10, 0, 10, release: null, until: 1000).Killed("c1.1", 20)
        .Holds("c2.1", 1, 11, 5, 100, release: 150));

    [Fact]
    public void Checker_ignores_a_lease_that_expired_before_acquire_returned() => Right(History
        .Holds("c1.1", 1, 10, 0, 2000, release: 2010, until: 900).Frozen("c1.1", 5, 1990)
        .Holds("c2.1", 1, 11, 5, 1020, release: 2050));

    [Fact]
    public void Checker_tolerates_overlapping_leases_caused_by_a_failover()
    {
        var verdict = Right(History
            .Holds("c1.1", 1, 10, 0, 10, release: 900).Fault(20, 300, 400, "redis-2").Holds("c2.1", 1, 11, 100, 200, release: 950));
        Assert.Equal(1, verdict.OverlapsByFailover);
    }

    [Fact]
    public void Checker_detects_durable_leases_that_overlap_in_a_failover()
    {
        var history = History
            .Holds("c1.1", 1, 10, 0, 10, release: 900).Fault(20, 300, 400, "redis-2").Holds("c2.1", 1, 11, 100, 200, release: 950);
        Wrong(Rule.Exclusion, "both considered themselves the holder", history, HistoryBuilder.Options with { IsDurable = true });
    }

    [Fact]
    public void Checker_detects_overlapping_leases_during_a_fault_that_caused_no_failover()
        => Wrong(Rule.Exclusion, "both considered themselves the holder", History
            .Holds("c1.1", 1, 10, 0, 10, release: 900).Fault(20, 300, 400).Holds("c2.1", 1, 11, 100, 200, release: 950));

    [Fact]
    public void Checker_detects_leases_that_overlapped_before_the_failover_began()
        => Wrong(Rule.Exclusion, "both considered themselves the holder", History
            .Holds("c1.1", 1, 10, 0, 10, release: 900).Holds("c2.1", 1, 11, 12, 15, release: 950).Fault(20, 300, 400, "redis-2"));

    [Fact]
    public void Checker_detects_overlapping_leases_that_were_granted_after_the_failover()
        => Wrong(Rule.Exclusion, "both considered themselves the holder", History
            .Fault(0, 300, 400, "redis-2").Holds("c1.1", 1, 10, 310, 320, release: 900).Holds("c2.1", 1, 11, 330, 340, release: 950));

    [Fact]
    public void Checker_detects_a_lease_held_longer_than_the_old_primary_could_have_renewed_it()
        => Wrong(Rule.Exclusion, "both considered themselves the holder", History
            .Holds("c1.1", 1, 10, 0, 10, release: 1400, until: 1500).Fault(20, 300, 390, "redis-2")
            .Holds("c2.1", 1, 11, 100, 200, release: 250));

    [Fact]
    public void Checker_detects_a_stale_write_that_the_store_accepted()
        => Wrong(Rule.Fencing, "the store accepted write", History
            .Holds("c1.1", 1, 10, 0, 10, release: 3010, until: 1000).Frozen("c1.1", 20, 2995)
            .Holds("c2.1", 1, 11, 5, 1020, release: 2050).Writes("c2.1", 1, 11, at: 1030).Writes("c1.1", 1, 10, at: 3000));

    [Fact]
    public void Checker_detects_a_stale_write_even_if_a_later_failover_erased_the_newer_write()
        => Wrong(Rule.Fencing, "was accepted after", History
        .Holds("c1.1", 1, 10, 0, 10, release: 3010, until: 1000).Frozen("c1.1", 20, 2995)
        .Holds("c2.1", 1, 11, 5, 1020, release: 2050).Writes("c2.1", 1, 11, at: 1030, logged: false).Writes("c1.1", 1, 10, at: 3000)
        .Fault(4000, 4100, 4200, "redis-2"));

    [Fact]
    public void Checker_accepts_a_stale_write_if_an_earlier_failover_lost_the_newer_write()
    {
        var verdict = Right(History
            .Holds("c1.1", 1, 10, 0, 10, release: 3010, until: 1000).Frozen("c1.1", 20, 2995)
            .Holds("c2.1", 1, 11, 5, 1020, release: 2050).Writes("c2.1", 1, 11, at: 1030, logged: false)
            .Fault(1040, 2100, 2200, "redis-2").Writes("c1.1", 1, 10, at: 3000));
        Assert.Equal(1, verdict.WritesLost);
    }

    [Fact]
    public void Checker_detects_an_acknowledged_write_missing_from_a_durable_store()
    {
        var history = History.Holds("c1.1", 1, 10, 0, 10, release: 50).Writes("c1.1", 1, 10, at: 20, logged: false)
            .Fault(30, 40, 45, "redis-2");
        Wrong(Rule.Fencing, "is not in the store", history, s_strict);
        Right(history);
    }

    [Fact]
    public void Checker_detects_a_write_that_was_rejected_but_applied()
        => Wrong(Rule.Fencing, "although it had rejected the write", History
            .Holds("c1.1", 1, 11, 0, 10, release: 50).Writes("c1.1", 1, 11, at: 20)
            .Holds("c2.1", 1, 12, 51, 60, release: 80).Writes("c2.1", 1, 12, at: 70, accepted: false, logged: true)
                .Writes("c2.1", 1, 12, at: 75));

    [Fact]
    public void Checker_detects_a_write_that_was_wrongly_rejected_as_stale()
        => Wrong(Rule.Fencing, "no write had a larger token", History
            .Holds("c1.1", 1, 10, 0, 10, release: 50).Writes("c1.1", 1, 10, at: 20, accepted: false)
            .Holds("c2.1", 1, 11, 51, 60, release: 80).Writes("c2.1", 1, 11, at: 70));

    [Fact]
    public void Checker_detects_a_write_that_was_applied_twice() => Wrong(Rule.Fencing, "twice", History
        .Holds("c1.1", 1, 10, 0, 10, release: 50).Writes("c1.1", 1, 10, at: 20).Logged(10, "c1.1.1/1"));

    [Fact]
    public void Checker_detects_a_waiter_that_is_served_out_of_order()
        => Wrong(Rule.Fairness, "was in the queue before c3.1.1", Overtaken());

    [Fact]
    public void Checker_accepts_that_a_frozen_waiter_is_served_out_of_order()
    {
        var verdict = Right(Overtaken().Frozen("c2.1", 25, 130));
        // The client that acquired the lease too early was also a waiter, so it is checked as well.
        Assert.Equal((1, 1), (verdict.WaitersJudged, verdict.WaitersExcused));
        Wrong(Rule.Fairness, "was in the queue before", Overtaken().Frozen("c2.1", 25, 45));
        Wrong(Rule.Fairness, "was in the queue before", Overtaken().Frozen("c1.1", 25, 130));
    }

    [Fact]
    public void Checker_detects_a_waiter_served_out_of_order_despite_its_earlier_token()
        => Wrong(Rule.Fairness, "was in the queue before", History
            .Holds("c1.1", 1, 10, 0, 10, release: 50)
            .Holds("c3.1", 1, 12, 30, 60, release: 70, queued: 31)
            .Holds("c2.1", 1, 11, 20, 71, release: 80, queued: 22));

    [Fact]
    public void Checker_accepts_that_a_waiter_is_served_out_of_order_during_a_failover()
        => Right(Overtaken().Fault(35, 40, 45, "redis-2"));

    [Theory]
    [InlineData(0, false)]
    [InlineData(1, false)]
    [InlineData(2, true)]
    public void Checker_lets_a_process_keep_a_lease_for_a_limited_number_of_local_callers(int localTurns, bool right)
    {
        var history = History
            .Holds("c1.1", 1, 10, 0, 5, release: 30)
            .Holds("c1.1", 2, 11, 20, 31, release: 40)
            .Holds("c1.1", 3, 12, 21, 41, release: 50)
            .Holds("c2.1", 1, 13, 10, 51, release: 60, queued: 12);
        var options = HistoryBuilder.Options with { LocalTurns = localTurns };
        if (right)
        {
            Right(history, options);
        }
        else
        {
            Wrong(Rule.Fairness, "was in the queue before", history, options);
        }
    }

    [Fact]
    public void Checker_detects_queue_jumping_by_another_process_despite_the_local_allowance() => Wrong(
        Rule.Fairness, "was in the queue before", Overtaken(), HistoryBuilder.Options with { LocalTurns = 10 });

    [Fact]
    public void Checker_detects_an_acquire_call_that_never_returns() => Wrong(Rule.Liveness, "never completed", History
        .Holds("c1.1", 1, 10, 0, 10, release: 50).Waits("c2.1", 1, invoked: 5));

    [Fact]
    public void Checker_accepts_an_unfinished_acquire_call_of_a_dead_process() => Right(History
        .Holds("c1.1", 1, 10, 0, 10, release: 50).Waits("c2.1", 1, invoked: 5).Killed("c2.1", 20));

    [Fact]
    public void Checker_detects_a_release_call_that_never_returns() => Wrong(Rule.Liveness, "never released its lease",
        History.Holds("c1.1", 1, 10, 0, 10, release: null));

    [Fact]
    public void Checker_detects_an_excessive_wait_in_a_period_without_faults()
        => Wrong(Rule.Liveness, "waited for 6.0 s", History
            .Calm(1000, 20_000).Holds("c1.1", 1, 10, 0, 7000, release: 7010));

    [Fact]
    public void Checker_detects_a_process_that_gets_no_lease_in_a_period_without_faults()
        => Wrong(Rule.Liveness, "did not acquire a lease", History
            .Holds("c1.1", 1, 10, 0, 10, release: 50).Holds("c2.1", 1, 11, 0, 2000, release: 2010).Calm(1000, 6000));

    [Fact]
    public void Checker_detects_a_process_that_never_recovers_from_a_fault()
        => Wrong(Rule.Liveness, "some processes did not acquire a lease", History
            .Holds("c1.1", 1, 10, 0, 10, release: 50).Fault(60, 70, settled: null));

    [Fact]
    public void Checker_detects_a_failed_call_when_no_fault_was_injected()
    {
        Wrong(Rule.Stability, "failed", History.Waits("c1.1", 1, 100).Fails("c1.1", 1, 200));
        Right(History.Waits("c1.1", 1, 100).Fails("c1.1", 1, 200).Fault(150, 300, 400));
    }

    [Fact]
    public void Checker_detects_a_lost_lease_when_no_fault_was_injected()
    {
        Wrong(Rule.Stability, "lost its lease", History.Holds("c1.1", 1, 10, 0, 10, release: 2000).Loses("c1.1", 1, 1010));
        Right(History.Holds("c1.1", 1, 10, 0, 10, release: 2000).Loses("c1.1", 1, 1010).Frozen("c1.1", 500, 1005));
    }

    // c2.1 has been waiting since time 22. c3.1 starts to wait at time 30, but acquires the lease first.
    private static HistoryBuilder Overtaken() => History
        .Holds("c1.1", 1, 10, 0, 10, release: 50)
        .Holds("c3.1", 1, 11, 30, 60, release: 70, queued: 31)
        .Holds("c2.1", 1, 12, 20, 71, release: 80, queued: 22);

    private static Verdict Right(HistoryBuilder history, CheckerOptions? options = null)
    {
        var verdict = history.Check(options);
        Assert.Empty(verdict.Violations.Select(v => v.What));
        return verdict;
    }

    private static void Wrong(Rule rule, string what, HistoryBuilder history, CheckerOptions? options = null)
    {
        var violation = Assert.Single(history.Check(options).Violations, v => v.Rule == rule
            && v.What.Contains(what, StringComparison.Ordinal));
        Assert.Equal(HistoryBuilder.Resource, violation.Resource);
    }
}
