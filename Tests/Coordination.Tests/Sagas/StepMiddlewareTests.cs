using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;
using AspireRedis.Coordination.Tests.Support.Sagas;
using AspireRedis.Harness;
using AspireRedis.Testing;
using static AspireRedis.Coordination.SagaStatus;

namespace AspireRedis.Coordination.Tests.Sagas;

/// <summary>Checks that middleware can neither begin a step nor answer for it.</summary>
[Trait("Speed", "Fast")]
public sealed class StepMiddlewareTests : FakeClockSagaHosts
{
    private static readonly TimeSpan s_hour = TimeSpan.FromHours(1);

    [Fact]
    public async Task Pivot_that_an_earlier_attempt_has_begun_must_still_answer()
    {
        Middleware = (_, next) => Calls.IsEmpty ? next() : throw new PermanentFailureException("No tenant.");
        Throws("ship");
        await DeployAsync("ship");
        await RunAsync();

        await CancelAsync();
        Assert.True(await AfterAsync(s_hour) is { Status: Stuck, Cancellation: CancellationStatus.Waiting });
        Middleware = (_, next) => next();
        On.Clear();

        Assert.Equal(Completed, (await AfterAsync(s_hour)).Status);
    }

    [Theory]
    [InlineData("refuses")]
    [InlineData("fails")]
    [InlineData("returns")]
    public async Task Rollback_mends_a_release_whose_middleware_stops_each_step(string fault)
    {
        Middleware = (_, _) => fault switch
        {
            "refuses" => throw new PermanentFailureException("No tenant."),
            "fails" => throw new IOException("The store of tenants is down."),
            _ => Task.CompletedTask,
        };
        Returns("flight", call => call.Context.Attempt == 1 ? throw new IOException() : call.Trip);
        var release = await DeployAsync("", more: Declare);
        Assert.True(await RunAsync() is { Status: Stuck, UndoReason: null, State.Done: "" });
        Assert.Contains($"Failure stuck-sagas:{Name} (1)", await ProblemsAsync());

        await release.StopAsync();
        Middleware = null;
        await DeployAsync("", more: Declare);

        // The step still has both of its attempts.
        Assert.True(await AfterAsync(s_hour) is { Status: Completed, State.Done: "flight" });

        static void Declare(SagaBuilder<Trip> trip)
            => trip.Step<StepWithUndo>("flight", step => step.MaxAttempts = 2, (state, _) => state.After("onFailure"));
    }

    [Theory]
    [InlineData(RetryScope.Event, false)]
    [InlineData(RetryScope.Event, true)]
    [InlineData(RetryScope.FairnessKey, false)]
    [InlineData(RetryScope.Group, false)]
    public async Task Middleware_that_postpones_neither_uses_up_nor_resets_the_attempts(RetryScope scope, bool callsStepFirst)
    {
        var passes = 0;
        Middleware = async (_, next) =>
        {
            passes++;
            if (passes % 2 == 1)
            {
                await next();
                return;
            }

            await Record.ExceptionAsync(callsStepFirst ? next : () => Task.CompletedTask);
            throw new RetryLaterException(TimeSpan.FromMinutes(1), scope);
        };
        Throws("mail");
        await DeployAsync("mail", step => step.MaxAttempts = 3);

        Assert.Equal(Undone, (await RunAsync()).Status);
        Assert.Equal(callsStepFirst ? [1, 2, 2, 3, 3] : [1, 2, 3], Calls.Select(call => call.Context.Attempt));
    }

    [Fact]
    public async Task Stuck_undo_stays_stuck_while_middleware_postpones_it()
    {
        Middleware = (_, next) => next();
        Returns("hotel", _ => Next.Fail("Sold out."));
        Throws("undo hotel");
        await DeployAsync("hotel");
        await RunAsync();

        Middleware = (_, _) => throw new RetryLaterException(s_hour);

        Assert.True(await AfterAsync(TimeSpan.FromDays(2)) is { Status: Stuck, Attempt: 2 });
    }

    [Fact]
    public async Task OnEnd_that_middleware_postpones_waits_for_the_delay_and_is_not_stuck()
    {
        Middleware = (context, next) => context.Kind == WorkKind.OnEnd ? throw new RetryLaterException(s_hour * 3) : next();
        await DeployAsync("flight", more: trip => trip.OnEnd((tx, _) => CreditAsync(tx, Id)));
        Assert.Equal(Running, (await RunAsync()).Status);

        Middleware = (_, next) => next();

        Assert.Equal(Running, (await AfterAsync(s_hour)).Status);
        Assert.Equal(Completed, (await AfterAsync(s_hour)).Status);
    }

    [Fact]
    public async Task Cancellation_just_before_the_call_keeps_the_pivot_from_beginning()
    {
        // The clock stands still, so only the commit of the start can find the cancellation.
        Middleware = async (_, next) =>
        {
            await Background.Run(CancelAsync);
            await next();
        };
        await DeployAsync("ship");

        Assert.Equal(Undone, (await RunAsync()).Status);
        Assert.Empty(Calls);
    }

    [Fact]
    public async Task Undo_that_middleware_refuses_stays_owed()
    {
        Middleware = (context, next) => context.Kind == WorkKind.Undo ? throw new PermanentFailureException("No tenant.") : next();
        Returns("hotel", _ => Next.Fail("Sold out."));
        await DeployAsync("flight hotel");
        Assert.Equal(Stuck, (await RunAsync()).Status);

        Middleware = (_, next) => next();

        Assert.Equal(Undone, (await AfterAsync(s_hour)).Status);
        Assert.Equal("flight, hotel, undo hotel, undo flight", CallNames);
    }

    [Fact]
    public async Task Exception_that_middleware_makes_permanent_is_not_the_answer_of_a_pivot()
    {
        Middleware = async (_, next) =>
        {
            if (await Record.ExceptionAsync(next) is { } failure)
            {
                throw new PermanentFailureException(failure.Message);
            }
        };
        Throws("ship");
        await DeployAsync("flight ship");

        Assert.True(await RunAsync() is { Status: Stuck, UndoReason: null });
    }

    [Theory]
    [InlineData(SagaRepair.Cancel)]
    [InlineData(SagaRepair.Abort)]
    public async Task Request_during_slow_middleware_keeps_the_pivot_from_beginning(SagaRepair repair)
    {
        Middleware = async (_, next) =>
        {
            await Background.Run(() => Trips.RepairAllAsync<Trip>(repair, Running));
            ((TestClock)Redis.Clock).Advance(TimeSpan.FromSeconds(1));
            await next();
        };
        await DeployAsync("ship");

        Assert.Equal(Undone, (await RunAsync()).Status);
        Assert.Empty(Calls);
    }

    [Fact]
    public async Task Pivot_has_not_begun_if_the_instance_stops_during_the_middleware()
    {
        var entered = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Middleware = (context, _) =>
        {
            entered.TrySetResult();
            return Task.Delay(Timeout.Infinite, context.CancellationToken);
        };
        var stopped = await DeployAsync("ship", more: trip => trip.Group(group => group.DrainTimeout = TimeSpan.Zero));
        await BeginAsync();
        await entered.Task.WaitAsync(Eventually.DefaultBound);
        await stopped.StopAsync();
        await CancelAsync();

        Middleware = null;
        await DeployAsync("ship");

        Assert.Equal(Undone, (await WhenIdleAsync()).Status);
        Assert.Empty(Calls);
    }

    [Fact]
    public async Task Pause_during_slow_middleware_keeps_the_step_from_beginning()
    {
        Middleware = async (_, next) =>
        {
            var delivery = (Delivery)UnitOfWork.Current!;
            await Background.Run(() => Get<IConsumerGroups>().PauseAsync(delivery.Group.Stream.Name, delivery.Group.Name));
            await Eventually.TrueAsync(() => delivery.Run.IsPaused, "a heartbeat has reported the pause");
            ((TestClock)Redis.Clock).Advance(TimeSpan.FromSeconds(3));
            await next();
        };
        await DeployAsync("ship");

        await RunAsync();

        Assert.Empty(Calls);
    }
}
