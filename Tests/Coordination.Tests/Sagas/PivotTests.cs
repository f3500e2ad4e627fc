using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Tests.Support.Sagas;
using AspireRedis.Testing;
using static AspireRedis.Coordination.SagaStatus;

namespace AspireRedis.Coordination.Tests.Sagas;

[Trait("Speed", "Fast")]
public sealed class PivotTests : FakeClockSagaHosts
{
    private static readonly TimeSpan s_slowRetry = TimeSpan.FromDays(1);

    [Theory]
    [InlineData("success", Completed, "mail")]
    [InlineData("Next.Fail", Undone, "undo flight")]
    [InlineData("exception", Undone, "undo flight")]
    public async Task Cancellation_waits_until_a_pivot_without_an_undo_answers(string answer, SagaStatus end, string lastCall)
    {
        Throws("ship");
        await DeployAsync("flight ship mail");
        await RunAsync();

        await CancelAsync();
        var waiting = await WhenIdleAsync();
        Assert.True(waiting is { Status: Stuck, Cancellation: CancellationStatus.Waiting, Error: "IOException: No reply." });
        Assert.StartsWith("A cancellation waits for the outcome", waiting.Timeline[^1].Text);
        Assert.Contains($"Failure stuck-sagas:{Name} (1)", await ProblemsAsync());
        Returns("ship", call => answer switch
        {
            "success" => call.Trip,
            "Next.Fail" => Next.Fail("No such address."),
            _ => throw new PermanentFailureException("No such address."),
        });

        Assert.Equal(end, (await AfterAsync(s_slowRetry)).Status);
        Assert.Equal($"flight, ship, ship, ship, {lastCall}", CallNames);
        Assert.Single(Calls.Where(call => call.Name == "ship").DistinctBy(call => call.Context.IdempotencyKey));
    }

    [Fact]
    public async Task Only_an_answer_calls_the_onFailure_of_a_pivot_without_an_undo()
    {
        Throws("ship");
        await DeployAsync("", more: trip => trip
            .Step<StepWithoutUndo>("ship", step => step.IsPivot = true, (state, error) => state.After(error)));
        Assert.Equal(Stuck, (await RunAsync()).Status);

        Returns("ship", _ => Next.Fail("Refused."));

        Assert.True(await AfterAsync(s_slowRetry) is { Status: Completed, State.Done: "Refused." });
    }

    [Fact]
    public async Task Permanent_failure_in_the_commit_of_a_pivot_is_not_its_answer()
    {
        Returns("ship", call =>
        {
            call.Context.OnCommit(_ => throw new PermanentFailureException("The order is missing."));
            return call.Trip;
        });
        await DeployAsync("flight ship");

        Assert.Equal(Stuck, (await RunAsync()).Status);
        Assert.Equal("flight, ship", CallNames);
    }

    [Fact]
    public async Task Failed_pivot_with_an_undo_is_undone_like_any_step()
    {
        Throws("charge");
        await DeployAsync("flight charge");

        Assert.Equal(Undone, (await RunAsync()).Status);
        Assert.Equal("flight, charge, charge, undo charge, undo flight", CallNames);
    }

    [Theory]
    [InlineData(SagaRepair.Skip, Completed, "flight, ship, ship, mail")]
    [InlineData(SagaRepair.Abort, Undone, "flight, ship, ship, undo flight")]
    [InlineData(SagaRepair.Cancel, Stuck, "flight, ship, ship")]
    public async Task Only_a_skip_or_an_abort_decides_an_unknown_outcome(SagaRepair repair, SagaStatus end, string calls)
    {
        Throws("ship");
        await DeployAsync("flight ship mail");
        await RunAsync();
        await CancelAsync();

        await Trips.RepairAllAsync<Trip>(repair, Stuck);

        Assert.Equal(end, (await WhenIdleAsync()).Status);
        Assert.Equal(calls, CallNames);
    }

    [Fact]
    public async Task Abort_is_ignored_if_the_pivot_has_succeeded_in_the_meantime()
    {
        Throws("ship");
        await DeployAsync("flight ship wait");
        var seen = await RunAsync();
        On.Clear();
        await AfterAsync(s_slowRetry);

        await Trips.AbortAsync(seen);

        var trip = await WhenIdleAsync();
        Assert.Equal(Waiting, trip.Status);
        Assert.StartsWith("Ignored an operator's abort", trip.Timeline[^1].Text);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Rollback_does_not_let_a_cancellation_pass_an_unknown_outcome(bool hasOrdinaryStep)
    {
        Throws("ship");
        var release = await DeployAsync("flight ship");
        await RunAsync();
        await release.StopAsync();
        await DeployAsync("flight", more: hasOrdinaryStep ? trip => trip.Step<StepWithoutUndo>("ship") : null);

        await CancelAsync();

        Assert.True(await AfterAsync(s_slowRetry * 1.1) is { Status: Stuck, Cancellation: CancellationStatus.Waiting });
        Assert.DoesNotContain("undo", CallNames);
    }

    [Fact]
    public async Task Abort_is_ignored_if_the_pivot_has_made_another_attempt()
    {
        Throws("ship");
        await DeployAsync("flight ship");
        var seen = await RunAsync();
        await AfterAsync(s_slowRetry);

        await Trips.AbortAsync(seen);

        Assert.Equal(Stuck, (await WhenIdleAsync()).Status);
        Assert.DoesNotContain("undo", CallNames);
    }

    [Theory]
    [InlineData(SagaRepair.Abort, "flight, ship, ship, undo flight")]
    [InlineData(SagaRepair.Skip, "flight, ship, ship, mail")]
    public async Task Repair_during_a_pause_comes_before_the_queued_attempt_and_retry(SagaRepair repair, string calls)
    {
        Throws("ship");
        await DeployAsync("flight ship mail");
        await RunAsync();
        await Get<IConsumerGroups>().PauseAsync($"saga:{Name}", $"saga-{Name}");
        await AfterAsync(s_slowRetry);

        await Trips.RepairAllAsync<Trip>(SagaRepair.Retry, Stuck);
        await Trips.RepairAllAsync<Trip>(repair, Stuck);
        await Get<IConsumerGroups>().ResumeAsync($"saga:{Name}", $"saga-{Name}");

        Assert.True((await WhenIdleAsync()).HasEnded);
        Assert.Equal(calls, CallNames);
    }

    [Theory]
    [InlineData("ship", SagaRepair.Abort, Undone)]
    [InlineData("ship", SagaRepair.Skip, Waiting)]
    [InlineData("charge", SagaRepair.Skip, Waiting)]
    public async Task Operator_decides_about_a_pivot_that_was_rolled_back(string pivot, SagaRepair repair, SagaStatus status)
    {
        Returns(pivot, _ => throw new RetryLaterException(TimeSpan.FromHours(2)));
        var release = await DeployAsync($"flight {pivot} wait");
        await RunAsync();
        await release.StopAsync();
        await DeployAsync("flight wait");
        await AfterAsync(TimeSpan.FromHours(1.1));

        await Trips.RepairAllAsync<Trip>(repair, Stuck);
        await CancelAsync();

        Assert.Equal(status, (await WhenIdleAsync()).Status);
    }

    [Fact]
    public async Task Failure_after_a_pivot_undoes_nothing_until_an_operator_aborts()
    {
        Returns("car", _ => Next.Fail("Sold out."));
        await DeployAsync("flight charge hotel car mail");
        await RunAsync();
        await CancelAsync();

        var stuck = await AfterAsync(s_slowRetry);
        Assert.True(stuck is { Status: Stuck, Error: "Sold out.", Cancellation: CancellationStatus.Waiting });
        Assert.Equal("flight, charge, hotel, car", CallNames);
        await Trips.AbortAsync(stuck);

        var stopped = await WhenIdleAsync();
        Assert.Equal(Stopped, stopped.Status);
        Assert.Contains(stopped.Timeline, entry => entry.Text == "The abort leaves 'car', 'mail' unfinished.");
        Assert.Equal("flight, charge, hotel, car, undo car, undo hotel", CallNames);
    }

    [Fact]
    public async Task Step_after_a_pivot_outlasts_an_outage_without_an_operator()
    {
        Throws("hotel");
        await DeployAsync("charge hotel");
        Assert.Equal(Stuck, (await RunAsync()).Status);

        On.Clear();

        Assert.Equal(Completed, (await AfterAsync(s_slowRetry)).Status);
    }

    [Fact]
    public async Task Step_after_a_pivot_takes_its_onFailure()
    {
        Throws("hotel");
        await DeployAsync("charge", more: trip => trip.Step<StepWithUndo>("hotel", onFailure: (state, _) => state.After("tent")));

        Assert.True(await RunAsync() is { Status: Completed, State.Done: "charge tent" });
    }

    [Fact]
    public async Task Timeout_after_a_pivot_is_stuck_and_a_retry_takes_a_late_signal()
    {
        await DeployAsync("charge hotel wait");
        var stuck = await RunAsync(TimeSpan.FromDays(3));
        Assert.True(stuck is { Status: Stuck, Error: "The wait for 'wait' has timed out." });

        await ApproveAsync();
        await Trips.RetryAsync(stuck);

        Assert.True(await WhenIdleAsync() is { Status: Completed, State.Done: "charge hotel ann" });
    }

    [Theory]
    [InlineData("charge")]
    [InlineData("ship")]
    public async Task Repeated_pivot_is_stuck_before_it_runs(string pivot)
    {
        Returns(pivot, call => Next.GoTo(pivot, call.Trip));
        await DeployAsync(pivot);

        var stuck = await RunAsync();

        Assert.Equal(Stuck, stuck.Status);
        Assert.Contains("Next.ContinueAsNew", stuck.Error);
        Assert.Equal(pivot, CallNames);
    }

    [Theory]
    [InlineData(false, false)]
    [InlineData(false, true)]
    [InlineData(true, false)]
    public async Task GoTo_is_stuck_before_it_repeats_a_step_that_a_pivot_has_made_final(bool hasLostReply, bool undoesAllRuns)
    {
        Returns("debit", call => hasLostReply ? throw new IOException() : call.Trip);
        Returns("mail", call => Next.GoTo("debit", call.Trip));
        await DeployAsync("", more: trip => trip
            .Step<StepWithUndo>("debit", Configure, onFailure: (state, _) => state)
            .Step<StepWithoutUndo>("ship", step => step.IsPivot = true)
            .Step<StepWithoutUndo>("mail"));

        var stuck = await RunAsync();

        Assert.True(stuck is { Status: Stuck, Step: "debit" });
        Assert.Equal("debit, ship, mail", CallNames);

        void Configure(StepOptions step)
        {
            step.MaxAttempts = 1;
            step.UndoAllRuns = undoesAllRuns;
        }
    }

    [Theory]
    [InlineData("flight wait")]
    [InlineData("mail wait")]
    public async Task Step_that_a_release_makes_a_pivot_after_its_success_is_final(string steps)
    {
        var first = await DeployAsync(steps);
        await RunAsync();
        await first.StopAsync();
        await DeployAsync(steps, step => step.IsPivot = true);

        await CancelAsync();

        Assert.True(await WhenIdleAsync() is { Status: Waiting, Cancellation: CancellationStatus.Waiting });
    }

    [Fact]
    public async Task Cancellation_during_a_slow_commit_keeps_the_pivot_from_beginning()
    {
        Returns("flight", call =>
        {
            call.Context.OnCommit(_ => ((TestClock)Redis.Clock).Advance(TimeSpan.FromSeconds(1)));
            return call.Trip;
        });
        await DeployAsync("", more: trip => trip
            .Step<CancelsAfterCommit>("flight")
            .Step<StepWithoutUndo>("ship", step => step.IsPivot = true));

        Assert.Equal(Undone, (await RunAsync()).Status);
        Assert.Equal("flight", CallNames);
    }

    /// <summary>A step is disposed after its commit, and before the next step begins.</summary>
    private sealed class CancelsAfterCommit(TestHosts hosts, IRedisStore store) : StepWithoutUndo(hosts), IAsyncDisposable
    {
        public async ValueTask DisposeAsync() => await Background.Run(() => store.WriteAsync(tx => tx.Cancel<Trip>(Id, "Too slow.")));
    }
}
