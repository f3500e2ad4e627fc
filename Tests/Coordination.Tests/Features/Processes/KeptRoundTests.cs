using AspireRedis.Coordination.Tests.Support.Processes;
using static AspireRedis.Coordination.ProcessStatus;

namespace AspireRedis.Coordination.Tests.Features.Processes;

/// <summary>Checks a loop whose rounds debit an account, pay out a day later, and then wait for a day.</summary>
[Trait("Speed", "Fast")]
public sealed class KeptRoundTests : FakeClockProcessHosts
{
    private static readonly TimeSpan s_day = TimeSpan.FromDays(1);

    [Theory]
    [InlineData("flight", 0.5, Undone, "flight, debit, undo debit, undo flight")]
    [InlineData("flight", 1.5, Stopped, "flight, debit, pay, undo flight")]
    [InlineData("flight", 2.5, Stopped, "flight, debit, pay, debit, undo debit, undo flight")]
    [InlineData("flight charge", 1.5, Stopped, "flight, charge, debit, pay")]
    [InlineData("flight charge hotel", 1.5, Stopped, "flight, charge, hotel, debit, pay, undo hotel")]
    public async Task Cancellation_keeps_the_finished_rounds_and_the_pivot(string before, double days, ProcessStatus end, string calls)
    {
        await DeployLoopAsync(before);
        await RunAsync(s_day * days);

        await CancelAsync();

        var trip = await AfterAsync(s_day);
        Assert.Equal((end, CancellationStatus.Accepted), (trip.Status, trip.Cancellation));
        Assert.Equal(calls, CallNames);
    }

    [Fact]
    public async Task Cancellation_after_a_pivot_waits_for_the_end_of_the_round()
    {
        await DeployLoopAsync("charge");
        await RunAsync();

        await CancelAsync();

        Assert.True(await WhenIdleAsync() is { Status: Waiting, Step: "pay", Cancellation: CancellationStatus.Waiting });
        Assert.Equal(Stopped, (await AfterAsync(s_day * 2)).Status);
        Assert.Equal("charge, debit, pay", CallNames);
    }

    [Fact]
    public async Task Cancellation_does_not_undo_a_round_whose_payout_has_lost_its_reply()
    {
        Throws("pay");
        await DeployLoopAsync("");
        await RunAsync(s_day * 1.05);

        await CancelAsync();
        Assert.Equal(Stuck, (await WhenIdleAsync()).Status);
        On.Clear();

        Assert.Equal(Stopped, (await AfterAsync(s_day)).Status);
        Assert.DoesNotContain("undo", CallNames);
    }

    [Fact]
    public async Task Cancellation_after_a_pivot_and_the_last_round_is_too_late()
    {
        Returns("pay", call => Next.GoTo("invoice", call.Trip).After(s_day));
        await DeployLoopAsync("charge");
        await RunAsync(s_day * 1.5);

        await CancelAsync();

        Assert.True(await AfterAsync(s_day) is { Status: Completed, Cancellation: CancellationStatus.TooLate });
        Assert.Equal("charge, debit, pay, invoice", CallNames);
    }

    [Fact]
    public async Task Failure_after_the_loop_keeps_its_last_round_too()
    {
        Returns("pay", call => Next.GoTo("invoice", call.Trip));
        Returns("invoice", _ => Next.Fail("No address."));
        await DeployLoopAsync("");

        Assert.Equal(Stopped, (await RunAsync(s_day * 2)).Status);
        Assert.Equal("debit, pay, invoice, undo invoice", CallNames);
    }

    [Fact]
    public async Task Abort_ends_a_loop_that_has_moved_on_since_the_operator_saw_it()
    {
        await DeployLoopAsync("charge");
        var seen = await RunAsync();
        await AfterAsync(s_day * 2);

        await Trips.AbortAsync(seen);

        Assert.Equal(Stopped, (await WhenIdleAsync()).Status);
        Assert.Equal("charge, debit, pay, debit, undo debit", CallNames);
    }

    [Theory]
    [InlineData(true, Undone, "debit, mail, undo debit")]
    [InlineData(false, Stopped, "debit, pay")]
    public async Task Step_that_reports_a_failure_does_not_decide_whether_a_round_is_kept(bool fails, ProcessStatus end, string calls)
    {
        Returns("debit", call => fails ? Next.Fail("Declined.") : call.Trip);
        Returns("mail", call => Next.GoTo("wait", call.Trip));
        await DeployAsync("", more: trip => trip
            .Step<StepWithUndo>("debit", KeepRounds, (state, _) => Next.GoTo("mail", state))
            .Step<StepWithoutUndo>("pay", KeepRounds)
            .WaitFor<Approved>("wait", s_day, configure: KeepRounds)
            .Step<StepWithoutUndo>("mail"));
        await RunAsync();

        await CancelAsync();

        Assert.Equal(end, (await WhenIdleAsync()).Status);
        Assert.Equal(calls, CallNames);
    }

    [Fact]
    public async Task Failed_step_is_undone_although_another_has_finished_its_round()
    {
        Returns("card", _ => Next.Fail("Declined."));
        Returns("invoice", call => Next.GoTo("card", call.Trip).After(s_day));
        await DeployAsync("", more: trip => trip
            .Step<StepWithUndo>("card", KeepRounds, (state, _) => state)
            .Step<StepWithUndo>("invoice", KeepRounds));
        await RunAsync();

        await CancelAsync();

        Assert.Equal(Stopped, (await WhenIdleAsync()).Status);
        Assert.Equal("card, invoice, undo card", CallNames);
    }

    [Fact]
    public async Task Failed_wait_for_a_reply_undoes_its_round()
    {
        await DeployAsync("", more: trip => trip
            .Step<StepWithUndo>("debit", KeepRounds)
            .WaitFor<Approved>("reply", s_day, (state, _) => Next.GoTo("debit", state), configure: KeepRounds));
        await ApproveAsync();

        Assert.Equal(Stopped, (await RunAsync(s_day * 2)).Status);
        Assert.Equal("debit, debit, undo debit", CallNames);
    }

    private static void KeepRounds(StepOptions step) => step.Rounds = LoopRounds.Keep;

    private async Task DeployLoopAsync(string stepsBefore)
    {
        Returns("debit", call => Next.Continue(call.Trip).After(s_day));
        await DeployAsync(stepsBefore, more: trip => trip
            .Step<StepWithUndo>("debit", KeepRounds)
            .Step<StepWithoutUndo>("pay", KeepRounds)
            .WaitFor<Approved>("rest", s_day, onTimeout: state => Next.GoTo("debit", state))
            .Step<StepWithUndo>("invoice"));
    }
}
