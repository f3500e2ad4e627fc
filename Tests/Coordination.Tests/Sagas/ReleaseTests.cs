using AspireRedis.Coordination.Tests.Support.Sagas;
using static AspireRedis.Coordination.SagaStatus;

namespace AspireRedis.Coordination.Tests.Sagas;

/// <summary>Checks what a release changes for running sagas. "close" ends a round, and the next one begins after 30 days.</summary>
[Trait("Speed", "Fast")]
public sealed class ReleaseTests : FakeClockSagaHosts
{
    private static readonly TimeSpan s_hour = TimeSpan.FromHours(1);
    private static readonly TimeSpan s_month = TimeSpan.FromDays(30);

    public ReleaseTests() => Returns("close", call => Next.ContinueAsNew(call.Trip).After(s_month));

    [Fact]
    public async Task Each_round_runs_either_a_step_or_its_replacement()
    {
        await ReleaseAsync("debit close");
        await RunAsync();

        await ReleaseAsync("-debit debit-v2 close");
        await AfterAsync(s_month * 2);

        Assert.Equal("debit, close, debit, close, debit-v2, close", CallNames);
    }

    [Fact]
    public async Task Retired_step_can_be_removed_when_its_rounds_have_ended()
    {
        await ReleaseAsync("debit survey close");
        await RunAsync();
        await ReleaseAsync("debit -survey close");
        await AfterAsync(s_month);
        Calls.Clear();

        await ReleaseAsync("debit close");

        Assert.Equal(Waiting, (await AfterAsync(s_month)).Status);
        Assert.Equal("debit, close", CallNames);
    }

    [Theory]
    [InlineData("debit choice repair mail", Completed, "debit, choice, repair, mail")]
    [InlineData("debit choice repair -mail letter", Completed, "debit, choice, repair, letter")]
    [InlineData("-debit choice repair debit-v2 mail", Stuck, "debit, choice")]
    [InlineData("choice repair debit-v2 mail", Stuck, "debit, choice")]
    public async Task GoTo_to_a_new_step_adopts_the_release_unless_a_retired_step_has_succeeded(
        string release,
        SagaStatus status,
        string calls)
    {
        Returns("debit", call => Next.Continue(call.Trip).After(s_month));
        Returns("choice", call => Next.GoTo("repair", call.Trip));
        await ReleaseAsync("debit choice mail");
        await RunAsync();

        await ReleaseAsync(release);

        var trip = await AfterAsync(s_month);
        Assert.Equal(status, trip.Status);
        Assert.Equal(calls, CallNames);
        Assert.Equal(status == Stuck, trip.Error?.Contains("'debit' has succeeded", StringComparison.Ordinal) == true);
    }

    [Fact]
    public async Task Wait_whose_type_has_changed_keeps_its_deadline_and_ignores_the_old_type()
    {
        var deadline = await ChangeTypeOfWaitAsync();
        await DeployAsync("");

        await ApproveAsync();

        var waiting = await AfterAsync(deadline - Redis.Clock.GetUtcNow() - s_hour);
        Assert.Equal((Waiting, deadline), (waiting.Status, waiting.DueAt));
        Assert.Equal(Undone, (await AfterAsync(s_hour)).Status);
    }

    [Fact]
    public async Task Wait_whose_type_has_changed_is_woken_by_the_new_type()
    {
        await ChangeTypeOfWaitAsync();

        await WriteAsync(tx => tx.Signal<Trip>(Id, new Audited("accepted")));

        Assert.Equal(Completed, (await WhenIdleAsync()).Status);
    }

    [Fact]
    public async Task Retry_of_a_stuck_wait_does_not_count_as_its_timeout()
    {
        await DeployAsync("flight wait");
        var deadline = (await RunAsync()).DueAt;
        await ReleaseAsync("flight");
        var lacking = Latest;
        await DeployAsync("");
        await ApproveAsync();
        Assert.Equal(Stuck, (await WhenIdleAsync()).Status);

        await lacking.StopAsync();
        await DeployWaitForAuditAsync();

        var waiting = await AfterAsync(s_hour);
        Assert.Equal((Waiting, deadline), (waiting.Status, waiting.DueAt));
    }

    /// <summary>Lets a saga wait for an approval, and deploys a release that waits for an audit there. Returns the deadline.</summary>
    private async Task<DateTimeOffset> ChangeTypeOfWaitAsync()
    {
        var first = await DeployAsync("flight wait");
        var waiting = await RunAsync();
        await first.StopAsync();
        await DeployWaitForAuditAsync();
        return waiting.DueAt!.Value;
    }

    private async Task DeployWaitForAuditAsync() => await DeployAsync("flight", more: trip => trip.WaitFor<Audited>("wait", s_hour));

    /// <summary>Replaces the running release. A step whose name begins with "-" is retired.</summary>
    private async Task ReleaseAsync(string steps)
    {
        await (Latest?.StopAsync() ?? Task.CompletedTask);
        await DeployAsync("", more: trip =>
        {
            foreach (var name in steps.Split(' '))
            {
                trip.Step<StepWithUndo>(name.TrimStart('-'), step => step.IsRetired = name.StartsWith('-'));
            }
        });
    }
}
