using AspireRedis.Coordination.Tests.Support.Sagas;
using static AspireRedis.Coordination.SagaStatus;

namespace AspireRedis.Coordination.Tests.Sagas;

/// <summary>Checks <c>Next.ContinueAsNew</c>. In most tests, "ticket" ends the round, and the next one begins after 30 days.</summary>
[Trait("Speed", "Fast")]
public sealed class RoundTests : FakeClockSagaHosts
{
    private static readonly TimeSpan s_day = TimeSpan.FromDays(1);
    private static readonly TimeSpan s_month = TimeSpan.FromDays(30);

    public RoundTests() => Returns("ticket", call => Next.ContinueAsNew(call.Trip).After(s_month));

    [Theory]
    [InlineData(0.5, Undone, "debit, undo debit")]
    [InlineData(15, Stopped, "debit, ticket")]
    [InlineData(31.5, Stopped, "debit, ticket, debit, undo debit")]
    public async Task Cancellation_undoes_only_the_current_round(double days, SagaStatus end, string calls)
    {
        Returns("debit", call => Next.Continue(call.Trip).After(s_day));
        await DeployAsync("debit ticket");
        await RunAsync(s_day * days);

        await CancelAsync();

        var trip = await WhenIdleAsync();
        Assert.Equal((end, CancellationStatus.Accepted), (trip.Status, trip.Cancellation));
        Assert.Equal(calls, CallNames);
    }

    [Theory]
    [InlineData(true, Stopped, CancellationStatus.Accepted)]
    [InlineData(false, Completed, CancellationStatus.TooLate)]
    public async Task Cancellation_after_the_pivot_waits_for_the_end_of_the_round(bool loops, SagaStatus end, CancellationStatus result)
    {
        Returns("ship", call => Next.Continue(call.Trip).After(s_day));
        Returns("ticket", call => loops ? Next.ContinueAsNew(call.Trip) : call.Trip);
        await DeployAsync("ship ticket");
        await RunAsync();

        await CancelAsync();

        var waiting = await WhenIdleAsync();
        Assert.True(waiting is { Status: Waiting, Cancellation: CancellationStatus.Waiting, IsTooLateToCancel: false });
        Assert.StartsWith("A cancellation waits for the end of the round", waiting.Timeline[^1].Text);
        var trip = await AfterAsync(s_day);
        Assert.Equal((end, result), (trip.Status, trip.Cancellation));
        Assert.Equal("ship, ticket", CallNames);
    }

    [Fact]
    public async Task Failure_after_the_pivot_of_a_round_is_stuck_and_keeps_trying()
    {
        Throws("ticket");
        await DeployAsync("ship ticket");
        await RunAsync();
        await CancelAsync();
        Assert.Equal(Stuck, (await WhenIdleAsync()).Status);
        Assert.Contains($"Failure stuck-sagas:{Name} (1)", await ProblemsAsync());

        Returns("ticket", call => Next.ContinueAsNew(call.Trip));

        Assert.True(await AfterAsync(s_day) is { Status: Stopped, State.Done: "ship ticket" });
    }

    [Fact]
    public async Task Pivot_of_an_earlier_round_does_not_keep_a_failed_round_from_being_undone()
    {
        await DeployAsync("flight charge ticket");
        await RunAsync();

        Returns("charge", _ => Next.Fail("Declined."));

        Assert.Equal(Stopped, (await AfterAsync(s_month)).Status);
        Assert.Equal("flight, charge, ticket, flight, charge, undo charge, undo flight", CallNames);
        Assert.Distinct(Calls.Take(5).Select(call => call.Context.IdempotencyKey));
    }

    [Fact]
    public async Task Cancellation_during_the_last_step_of_a_round_neither_undoes_it_nor_begins_the_next()
    {
        On["ticket"] = async call =>
        {
            await Task.Delay(TimeSpan.FromMinutes(1), Redis.Clock, call.Token);
            return Next.ContinueAsNew(call.Trip);
        };
        await DeployAsync("", more: trip => trip
            .WaitFor<Approved>("order", s_day, configure: step => step.IsPivot = true)
            .Step<StepWithUndo>("ticket"));
        await ApproveAsync();
        await ApproveAsync();
        await RunAsync(TimeSpan.FromSeconds(1));

        await CancelAsync();

        Assert.True(await AfterAsync(s_day) is { Status: Stopped, Cancellation: CancellationStatus.Accepted });
        Assert.Equal("ticket", CallNames);
    }

    [Fact]
    public async Task Cancellation_ends_the_first_wait_of_a_new_round_at_once()
    {
        Returns("ticket", call => Next.ContinueAsNew(call.Trip));
        await DeployAsync("wait charge ticket");
        await ApproveAsync();
        await RunAsync();

        await CancelAsync();

        Assert.True(await WhenIdleAsync() is { Status: Stopped, Cancellation: CancellationStatus.Accepted });
        Assert.Equal("charge, ticket", CallNames);
    }

    [Fact]
    public async Task New_round_makes_failed_steps_final()
    {
        Returns("card", _ => Next.Fail("Declined."));
        await DeployAsync("flight", more: trip => trip
            .Step<StepWithUndo>("card", onFailure: (state, _) => state)
            .Step<StepWithUndo>("ticket"));
        await RunAsync(s_month * 1.5);

        await CancelAsync();

        Assert.Equal(Stopped, (await WhenIdleAsync()).Status);
        Assert.Equal("flight, card, ticket, flight, card, ticket", CallNames);
    }

    [Fact]
    public async Task Signals_and_the_timeline_outlast_a_round()
    {
        await DeployAsync("wait ticket");
        await ApproveAsync("ann", signalId: "1");
        await ApproveAsync("bob", signalId: "2");
        await RunAsync();

        await ApproveAsync("eve", signalId: "1");
        var trip = await AfterAsync(s_month * 2);

        Assert.True(trip is { Status: Waiting, Step: "wait", State.Done: "ann ticket bob ticket" });
        Assert.Equal(2, trip.Timeline.Count(entry => entry.Text.StartsWith("Began a new round", StringComparison.Ordinal)));
    }

    [Fact]
    public async Task Wait_that_begins_new_rounds_takes_the_signals_before_a_cancellation()
    {
        await DeployAsync("", more: trip => trip
            .WaitFor<Approved>("collect", s_day, (state, signal) => Next.ContinueAsNew(state.After(signal.By))));
        await RunAsync();

        await WriteAsync(tx =>
        {
            Array.ForEach(["ann", "bob"], by => tx.Signal<Trip>(Id, new Approved(by)));
            tx.Cancel<Trip>(Id, "No longer needed.");
        });

        Assert.True(await WhenIdleAsync() is { Status: Stopped, State.Done: "ann bob" });
    }

    [Fact]
    public async Task Abort_is_ignored_if_a_new_round_has_begun_in_the_meantime()
    {
        await DeployAsync("ticket");
        var seen = await RunAsync();
        await AfterAsync(s_month);

        await Trips.AbortAsync(seen);
        var current = await WhenIdleAsync();
        Assert.StartsWith("Ignored an operator's abort", current.Timeline[^1].Text);
        await Trips.AbortAsync(current);

        Assert.Equal(Stopped, (await WhenIdleAsync()).Status);
        Assert.Equal("ticket, ticket", CallNames);
    }

    [Fact]
    public async Task Abort_ends_a_loop_that_has_moved_on_within_its_round()
    {
        Returns("hotel", call => Next.GoTo("hotel", call.Trip).After(s_day));
        await DeployAsync("charge hotel", step => step.UndoAllRuns = true);
        var seen = await RunAsync();
        await AfterAsync(s_day);

        await Trips.AbortAsync(seen);

        Assert.Equal(Stopped, (await WhenIdleAsync()).Status);
        Assert.Equal("charge, hotel, hotel, undo hotel, undo hotel", CallNames);
    }

    [Fact]
    public async Task Retry_does_not_shorten_the_delay_before_the_next_round()
    {
        await DeployAsync("ticket");

        await Trips.RetryAsync(await RunAsync());

        await AfterAsync(s_day);
        Assert.Equal("ticket", CallNames);
    }

    [Fact]
    public async Task Saga_for_the_work_before_a_loop_starts_the_loop_when_it_ends()
    {
        await StartAsync(redis => redis
            .AddSaga<Trip>(trip => trip.Step<StepWithUndo>("ticket"))
            .AddSaga<Account>(signUp => signUp
                .WaitFor<Approved>("approval", s_day)
                .OnEnd((tx, ended) => tx.Start(ended.Id, new Trip()))));

        await Store.WriteAsync(tx =>
        {
            tx.Start(Id, new Account(0));
            tx.Signal<Account>(Id, new Approved("ann"));
        });
        await Redis.AdvanceAsync(s_month * 1.5);

        Assert.Equal("ticket, ticket", CallNames);
    }
}
