using AspireRedis.Coordination.Tests.Support.Sagas;
using Microsoft.Extensions.DependencyInjection;
using static AspireRedis.Coordination.SagaStatus;

namespace AspireRedis.Coordination.Tests.Sagas;

/// <summary>Checks that only a failure, a timeout or a cancellation undoes a saga.</summary>
[Trait("Speed", "Fast")]
public sealed class SagaUndoTests : FakeClockSagaHosts
{
    [Fact]
    public async Task Loop_that_does_not_declare_its_undo_is_stuck_until_a_release_does()
    {
        Returns("bill", call => Next.GoTo("bill", call.Trip).After(TimeSpan.FromDays(30)));
        var first = await DeployAsync("bill");

        var stuck = await RunAsync(TimeSpan.FromDays(30.01));
        Assert.Equal(Stuck, stuck.Status);
        Assert.Matches("UndoAllRuns.*work that has succeeded.*Next.ContinueAsNew", stuck.Error);
        Assert.Equal("bill", CallNames);

        await first.StopAsync();
        Throws("bill");
        await DeployAsync("bill", step => step.UndoAllRuns = true);

        Assert.Equal(Undone, (await AfterAsync(TimeSpan.FromMinutes(10))).Status);
        Assert.Equal("bill, bill, bill, undo bill, undo bill", CallNames);
    }

    [Theory]
    [InlineData("misspelled GoTo", "no step 'hotle'")]
    [InlineData("write outside the commit", "context.OnCommit")]
    [InlineData("other partition", "partition of its saga")]
    [InlineData("too many changes", "at most 10000 changes")]
    public async Task Programming_error_in_a_step_undoes_nothing_and_waits_for_an_operator(string mistake, string error)
    {
        On["hotel"] = call => MakeAsync(mistake, call);
        await DeployAsync("flight hotel");

        var stuck = await RunAsync();
        Assert.Equal(Stuck, stuck.Status);
        Assert.Contains(error, stuck.Error);
        Assert.Equal("flight, hotel", CallNames);

        await CancelAsync();
        Assert.Equal(Undone, (await AfterAsync(TimeSpan.Zero)).Status);
        Assert.Equal("flight, hotel, undo hotel, undo flight", CallNames);
    }

    [Fact]
    public async Task Step_with_a_missing_dependency_stops_the_start_of_the_host()
    {
        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(
            () => DeployAsync("flight", more: trip => trip.Step<NeedsUri>("hotel")));

        Assert.Contains("'hotel'", refusal.Message);
        Assert.Contains("needs a System.Uri", refusal.Message);
    }

    [Fact]
    public async Task Step_that_cannot_be_created_is_stuck_and_continues_by_itself()
    {
        Uri? address = null;
        await StartAsync(redis =>
        {
            redis.Services.AddScoped(_ => new NeedsUri(address ?? throw new InvalidOperationException("No address is configured.")));
            redis.AddSaga<Trip>(trip => trip.Step<StepWithUndo>("flight").Step<NeedsUri>("hotel"));
        });
        await Store.WriteAsync(tx => tx.Start(Id, new Trip()));
        await Redis.AdvanceAsync(TimeSpan.FromHours(1));
        Assert.True(await Get<ISagas>().GetAsync<Trip>(Id) is { Status: Stuck, Timeline.Count: < 6 });

        address = new Uri("http://hotel");
        await Redis.AdvanceAsync(TimeSpan.FromMinutes(5));

        Assert.True(await Get<ISagas>().GetAsync<Trip>(Id) is { Status: Completed, State.Done: "flight hotel" });
    }

    [Fact]
    public async Task Failing_undo_is_visible_and_ends_with_the_outage()
    {
        Throws("hotel");
        Throws("undo hotel");
        await DeployAsync("flight hotel", step => step.MaxRetryDelay = TimeSpan.FromMinutes(5));
        Assert.Equal(Stuck, (await RunAsync()).Status);
        Assert.InRange(Calls.Count(call => call.Name == "undo hotel"), 2 + 11, 2 + 24);

        On.Clear();

        Assert.Equal(Undone, (await AfterAsync(TimeSpan.FromMinutes(5))).Status);
        Assert.Equal("undo flight", Calls.Last().Name);
    }

    [Fact]
    public async Task Only_consecutive_failures_use_up_the_attempts()
    {
        Returns("poll", call => Calls.Count switch
        {
            20 => call.Trip,
            var count when count % 2 == 0 => throw new RetryLaterException(TimeSpan.FromSeconds(1)),
            _ => throw new IOException(),
        });
        await DeployAsync("poll");

        Assert.Equal(Completed, (await RunAsync()).Status);
    }

    [Theory]
    [InlineData(true, "IOException: No reply.")]
    [InlineData(false, "Sold out.")]
    public async Task OnFailure_chooses_another_way_and_a_later_undo_includes_the_failed_step(bool throws, string error)
    {
        Returns("hotel", _ => throws ? throw new IOException("No reply.") : Next.Fail("Sold out."));
        Returns("tent", _ => Next.Fail("It rains."));
        await DeployAsync("flight", more: trip => trip
            .Step<StepWithUndo>("hotel", step => step.MaxAttempts = 1, (state, reason) => Next.GoTo("tent", state.After(reason)))
            .Step<StepWithUndo>("spa")
            .Step<StepWithoutUndo>("tent"));

        Assert.Equal($"flight {error}", (await RunAsync()).State.Done);
        Assert.Equal("flight, hotel, tent, undo hotel, undo flight", CallNames);
    }

    [Fact]
    public async Task OnEnd_commits_once_and_its_exception_repeats_no_step()
    {
        var isBroken = true;
        await DeployAsync("flight", more: trip => trip.OnEnd(
            (tx, ended) => isBroken ? throw new FormatException() : CreditAsync(tx, Id, ended.Status == Completed ? 1 : 100)));
        Assert.Equal(Stuck, (await RunAsync()).Status);
        await CancelAsync();

        isBroken = false;

        Assert.Equal(Completed, (await AfterAsync(TimeSpan.FromHours(1))).Status);
        Assert.Equal("flight", CallNames);
        Assert.Equal(1, await BalanceAsync(Id));
    }

    [Fact]
    public async Task Operator_ends_a_saga_without_a_state_and_sees_what_was_left_out()
    {
        await DeployAsync("flight wait", more: trip => trip.OnEnd((tx, _) => CreditAsync(tx, Id)));
        await RunAsync();
        await WriteAsync(tx => tx.Delete<Trip>(Id));
        await ApproveAsync();

        foreach (var repair in (SagaRepair[])[SagaRepair.Abort, SagaRepair.Skip, SagaRepair.Skip])
        {
            await Redis.WaitUntilIdleAsync();
            Assert.Equal(1, await Trips.RepairAllAsync<Trip>(repair, Stuck));
        }

        await Redis.WaitUntilIdleAsync();
        var timeline = Assert.Single((await Trips.ListAsync<Trip>(Undone)).Items).Timeline;
        Assert.Contains(timeline, entry => entry.Text == "The abort leaves 'wait' unfinished.");
        Assert.Contains(timeline, entry => entry is { Step: "flight", Text: "An operator has skipped the undo." });
        Assert.Contains(timeline, entry => entry.Text.StartsWith("An operator has skipped OnEnd", StringComparison.Ordinal));
        Assert.Null(await BalanceAsync(Id));
    }

    [Fact]
    public async Task OnEnd_runs_for_a_saga_that_was_cancelled_before_its_start()
    {
        await DeployAsync("flight", more: trip => trip.OnEnd((tx, ended) => CreditAsync(tx, Id, ended.Status == Undone ? 100 : 1)));
        await CancelAsync();
        await Redis.WaitUntilIdleAsync();

        Assert.Equal(Undone, (await RunAsync()).Status);
        Assert.Equal(100, await BalanceAsync(Id));
    }

    [Fact]
    public async Task Exception_in_the_function_of_a_wait_keeps_the_signal_and_undoes_nothing()
    {
        var isBroken = true;
        await DeployAsync("flight", more: trip => trip.WaitFor<Approved>(
            "wait", TimeSpan.FromMinutes(1), (state, signal) => isBroken ? throw new FormatException() : state.After(signal.By)));
        await RunAsync(TimeSpan.Zero);
        await ApproveAsync();
        Assert.Equal(Stuck, (await AfterAsync(TimeSpan.FromHours(1))).Status);

        isBroken = false;

        Assert.Equal("flight ann", (await AfterAsync(TimeSpan.FromMinutes(5))).State.Done);
    }

    private async Task<Next<Trip>> MakeAsync(string mistake, Call call)
    {
        switch (mistake)
        {
            case "misspelled GoTo":
                return Next.GoTo("hotle", call.Trip);
            case "write outside the commit":
                await WriteAsync(tx => tx.Set(Id, new Account(1)));
                break;
            case "other partition":
                call.Context.OnCommit(tx => tx.Publish(new Audited("in the default partition")));
                break;
            default:
                call.Context.OnCommit(tx => Array.ForEach(new int[10_001], _ => tx.Broadcast(new Audited("one of many"))));
                break;
        }

        return call.Trip;
    }

    public sealed class NeedsUri(Uri address) : IStep<Trip>
    {
        public Task<Next<Trip>> RunAsync(Trip state, StepContext context, CancellationToken cancellationToken)
            => Task.FromResult(Next.Continue(state.After(address.Host)));
    }
}
