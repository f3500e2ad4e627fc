using AspireRedis.Coordination.Queue;
using AspireRedis.Coordination.Tests.Support.Sagas;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using static AspireRedis.Coordination.SagaStatus;

namespace AspireRedis.Coordination.Tests.Sagas;

public abstract class SagaCases : SagaHosts
{
    private static readonly OrderedIndex<Trip> s_all = new("all");
    private static readonly UniquePerPartitionKeyIndex<Trip, string> s_seat = new("seat", trip => trip.Done[..20]);
    private static readonly UniquePerPartitionKeyIndex<Trip, string> s_done = new("done", trip => trip.Done);

    private readonly TaskCompletionSource _entered = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _released = new(TaskCreationOptions.RunContinuationsAsynchronously);

    [Fact]
    public async Task Saga_that_is_started_several_times_runs_its_steps_once_and_in_order()
    {
        await DeployAsync("flight hotel mail");

        var sending = Store.WriteAsync(tx => tx.SendStart(Id, new Trip()), new() { IsRepeatable = true });
        await Task.WhenAll(BeginAsync(), BeginAsync(), sending);
        Assert.NotNull(await Trips.GetAsync<Trip>(Id));
        await UntilAsync(Completed);
        await BeginAsync();

        Assert.Equal("flight hotel mail", (await Trips.GetAsync<Trip>(Id))!.State.Done);
        Assert.Equal("flight, hotel, mail", CallNames);
    }

    [Fact]
    public async Task Transaction_that_throws_starts_no_saga()
    {
        await DeployAsync("flight");

        await Assert.ThrowsAsync<IOException>(() => WriteAsync(tx =>
        {
            tx.Start(Id, new Trip());
            throw new IOException();
        }));

        Assert.Null(await Trips.GetAsync<Trip>(Id));
    }

    [Fact]
    public async Task Failed_step_is_undone_first_with_its_key_and_health_stays_green()
    {
        Throws("hotel");
        await DeployAsync("flight mail hotel payment");

        await BeginAsync();
        var trip = await UntilAsync(Undone);

        Assert.Equal("flight, mail, hotel, hotel, undo hotel, undo flight", CallNames);
        Assert.Equal([2, 1, 3], Calls.CountBy(call => call.Context.IdempotencyKey).Select(key => key.Value));
        Assert.Equal([false, true], Calls.TakeLast(2).Select(call => call.Context.HasStepSucceeded));
        Assert.Equal("IOException: No reply.", trip.UndoReason);
        Assert.Empty(await ProblemsAsync());
    }

    [Theory]
    [InlineData("flight hotel payment", "hotel", Undone, "flight, hotel, undo hotel, undo flight")]
    [InlineData("flight hotel", "hotel", Undone, "flight, hotel, undo hotel, undo flight")]
    [InlineData("flight mail", "mail", Completed, "flight, mail")]
    public async Task Cancellation_waits_for_the_running_step(string steps, string running, SagaStatus end, string calls)
    {
        await DeployAsync(steps);
        await BeginAndHoldAsync(running);

        await CancelAsync();
        _released.SetResult();
        var trip = await UntilAsync(end);

        Assert.Equal($"flight {running}", trip.State.Done);
        Assert.Equal(calls, CallNames);
    }

    [Fact]
    public async Task Cancellation_during_a_pivot_that_succeeds_is_too_late()
    {
        await DeployAsync("flight charge mail");
        await BeginAndHoldAsync("charge");

        await CancelAsync();
        Assert.Equal(CancellationStatus.Waiting, (await Trips.GetAsync<Trip>(Id))!.Cancellation);
        Assert.Equal(CancellationStatus.Waiting, (await Store.TransactAsync(tx => tx.GetSagaAsync<Trip>(Id)))!.Cancellation);
        _released.SetResult();
        var trip = await UntilAsync(trip => trip.HasEnded);

        Assert.Equal((Completed, CancellationStatus.TooLate), (trip.Status, trip.Cancellation));
        Assert.Equal("flight, charge, mail", CallNames);
        Assert.Single(trip.Timeline, entry => entry.Text == "A cancellation came too late: No longer needed.");
    }

    [Theory]
    [InlineData("ship", false)]
    [InlineData("ship", true)]
    [InlineData("", false)]
    public async Task Queued_step_does_not_begin_after_a_cancellation(string stepsOfStarter, bool isStartSent)
    {
        var starter = await DeployAsync(stepsOfStarter);
        await starter.StopAsync();
        await (isStartSent ? WriteAsync(tx => tx.SendStart(Id, new Trip())) : BeginAsync());
        await CancelAsync();

        await DeployAsync("ship");

        var trip = await UntilAsync(trip => trip.HasEnded);
        Assert.Equal((Undone, CancellationStatus.Accepted), (trip.Status, trip.Cancellation));
        Assert.Empty(Calls);
    }

    [Theory]
    [InlineData("ship")]
    [InlineData("")]
    public async Task Queued_step_does_not_begin_after_an_abort(string stepsOfStarter)
    {
        var starter = await DeployAsync(stepsOfStarter);
        await starter.StopAsync();
        await BeginAsync();
        var seen = await UntilAsync(Running);
        await Trips.RetryAsync(seen);
        await Trips.AbortAsync(seen);

        await DeployAsync("ship");

        Assert.Equal(Undone, (await UntilAsync(trip => trip.HasEnded)).Status);
        Assert.Empty(Calls);
    }

    [Theory]
    [InlineData(null)]
    [InlineData(RetryScope.Event)]
    [InlineData(RetryScope.FairnessKey)]
    public async Task Pivot_that_middleware_has_not_called_does_not_begin_after_a_cancellation(RetryScope? postponed)
    {
        Middleware = async (_, _) =>
        {
            _entered.TrySetResult();
            await _released.Task;
            throw postponed is { } scope ? new RetryLaterException(TimeSpan.FromMilliseconds(50), scope) : new IOException();
        };
        await DeployAsync("ship");
        await BeginAsync();
        await _entered.Task.WaitAsync(Eventually.DefaultBound);

        await CancelAsync();
        Middleware = (_, next) => next();
        _released.SetResult();

        Assert.Equal(Undone, (await UntilAsync(trip => trip.HasEnded)).Status);
        Assert.Empty(Calls);
    }

    [Fact]
    public async Task Step_uses_up_no_attempt_while_a_projection_is_not_ready()
    {
        Returns("hotel", _ => Calls.Count > 1 ? new Trip() : throw new ProjectionNotReadyException("row@v1"));
        await DeployAsync("hotel", step => step.MaxAttempts = 1);

        await BeginAsync();

        Assert.Equal(Completed, (await UntilAsync(trip => trip.HasEnded)).Status);
        Assert.Equal("hotel, hotel", CallNames);
    }

    [Fact]
    public async Task Pivot_does_not_begin_after_a_cancellation_if_an_outage_has_interrupted_it()
    {
        var isDown = true;
        Middleware = (_, next) =>
        {
            var fails = Volatile.Read(ref isDown);
            _entered.TrySetResult();
            return fails ? throw new InboxUnavailableException("tenants", new IOException()) : next();
        };
        await DeployAsync("ship");
        await BeginAsync();
        await _entered.Task.WaitAsync(Eventually.DefaultBound);

        await CancelAsync();
        Volatile.Write(ref isDown, false);

        Assert.True(await UntilAsync(trip => trip.HasEnded) is { Status: Undone, Cancellation: CancellationStatus.Accepted });
        Assert.Empty(Calls);
    }

    [Theory]
    [InlineData(WorkKind.Step, RetryScope.FairnessKey)]
    [InlineData(WorkKind.Undo, RetryScope.FairnessKey)]
    [InlineData(WorkKind.OnEnd, RetryScope.FairnessKey)]
    [InlineData(WorkKind.Step, RetryScope.Group)]
    public async Task Resuming_ends_the_wait_that_middleware_has_requested(WorkKind kind, RetryScope scope)
    {
        Delivery? postponed = null;
        Middleware = (context, next) =>
        {
            if (context.Kind != kind || postponed is not null)
            {
                return next();
            }

            postponed = (Delivery?)UnitOfWork.Current;
            throw new RetryLaterException(TimeSpan.FromHours(1), scope);
        };
        Returns("hotel", _ => Next.Fail("Sold out."));
        await DeployAsync("hotel", more: trip => trip.OnEnd((tx, _) => CreditAsync(tx, Id)));
        await BeginAsync();
        await Eventually.TrueAsync(() => postponed is { Run.IsSettled: true }, "the queue has stored the wait");
        Assert.True(await Trips.GetAsync<Trip>(Id) is { Status: Running or Undoing });

        var (stream, group) = (SagaLayout.StreamOf(Name), SagaLayout.GroupOf(Name));
        var groups = Get<IConsumerGroups>();
        await (scope == RetryScope.Group ? groups.ResumeAsync(stream, group) : groups.ResumeKeyAsync(stream, group, "acme"));

        await UntilAsync(Undone);
        Assert.Equal("hotel, undo hotel", CallNames);
    }

    [Fact]
    public async Task Cancellation_during_the_pivot_of_a_loop_lets_its_round_finish()
    {
        Returns("ticket", call => Next.ContinueAsNew(call.Trip));
        await DeployAsync("ship ticket");
        await BeginAndHoldAsync("ship");

        await CancelAsync();
        _released.SetResult();

        Assert.True(await UntilAsync(trip => trip.HasEnded) is { Status: Stopped, Cancellation: CancellationStatus.Accepted });
        Assert.Equal("ship, ticket", CallNames);
    }

    [Theory]
    [InlineData("hotel", Undone, "flight, hotel, undo hotel, undo flight")]
    [InlineData("ship", Completed, "flight, ship, ship, mail")]
    public async Task Step_of_an_interrupted_delivery_counts_as_begun(string step, SagaStatus end, string calls)
    {
        On[step] = call => HoldAsync(call).WaitAsync(call.Token);
        var first = await DeployAsync($"flight {step} mail", more: trip => trip.Group(group => group.DrainTimeout = TimeSpan.Zero));
        await BeginAsync();
        await _entered.Task.WaitAsync(Eventually.DefaultBound);
        await CancelAsync();

        await first.StopAsync();
        On.Clear();
        await DeployAsync($"flight {step} mail");

        Assert.Equal(end, (await UntilAsync(trip => trip.HasEnded)).Status);
        Assert.Equal(calls, CallNames);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Pause_stops_a_saga_between_two_steps(bool isOnlyTenant)
    {
        var (stream, group) = (SagaLayout.StreamOf(Name), SagaLayout.GroupOf(Name));
        Delivery? delivery = null;
        await DeployAsync("", more: trip => trip
            .WaitFor<Approved>("wait", TimeSpan.FromDays(1), NoteDelivery)
            .Step<StepWithUndo>("flight")
            .Step<StepWithUndo>("hotel"));
        await ApproveAsync();
        await BeginAndHoldAsync("flight");
        var groups = Get<IConsumerGroups>();

        await (isOnlyTenant ? groups.PauseKeyAsync(stream, group, "acme") : groups.PauseAsync(stream, group));
        await Eventually.TrueAsync(() => delivery!.Run.IsPaused, "the worker knows of the pause");
        _released.SetResult();
        await Eventually.TrueAsync(() => delivery!.Run.IsSettled, "the delivery has ended");

        Assert.True(await Trips.GetAsync<Trip>(Id) is { Status: Running, Step: "hotel" });
        Assert.Equal("flight", CallNames);
        await (isOnlyTenant ? groups.ResumeKeyAsync(stream, group, "acme") : groups.ResumeAsync(stream, group));
        await UntilAsync(Completed);

        Next<Trip> NoteDelivery(Trip trip, Approved signal)
        {
            delivery = (Delivery?)UnitOfWork.Current;
            return trip;
        }
    }

    [Fact]
    public async Task Looping_sagas_take_turns_after_each_round()
    {
        Returns("mail", call => call.Trip.Done == "mail mail mail" ? call.Trip : Next.GoTo("mail", call.Trip));
        await DeployAsync("mail", more: trip => trip.Group(group => group.MaxConcurrency = 1));

        await WriteAsync(tx => Array.ForEach(["acme/1", "acme/2"], id => tx.Start(id, new Trip())));
        await UntilAsync(Completed, "acme/2");

        Assert.Equal("121212", string.Concat(Calls.Select(call => call.Context.SagaId[^1])));
    }

    [Fact]
    public async Task Retry_and_cancellation_do_not_wait_for_the_delay_between_attempts()
    {
        Throws("hotel");
        await DeployAsync("hotel", step => (step.MaxAttempts, step.RetryDelay) = (6, TimeSpan.FromHours(1)));
        await BeginAsync();

        await Trips.RetryAsync(await UntilAsync(trip => trip.Attempt == 2));
        var failing = await UntilAsync(trip => trip.Attempt == 3);
        await CancelAsync();
        await UntilAsync(Undone);

        Assert.True(failing is { Step: "hotel", MaxAttempts: 6, Error: "IOException: No reply." });
        Assert.InRange((failing.DueAt!.Value - failing.ChangedAt).TotalHours, 1, 2);
        Assert.Equal("hotel, hotel, undo hotel", CallNames);
    }

    [Fact]
    public async Task Outage_of_the_inbox_is_no_failed_attempt_of_a_step()
    {
        On["hotel"] = _ =>
        {
            On.Clear();
            throw new InboxUnavailableException("orders", new IOException());
        };
        await DeployAsync("hotel", step => step.MaxAttempts = 1);

        await BeginAsync();
        await UntilAsync(Completed);

        Assert.Equal("hotel, hotel", CallNames);
    }

    [Fact]
    public async Task Step_that_ignores_its_timeout_fails_and_its_late_result_is_discarded()
    {
        await DeployAsync("flight", more: trip => trip.Step<StepWithoutUndo>(
            "hotel", step => (step.MaxAttempts, step.Timeout) = (1, TimeSpan.FromSeconds(1))));

        await BeginAndHoldAsync("hotel");
        await UntilAsync(Undone);
        Assert.NotEmpty(await ProblemsAsync());
        _released.SetResult();
        await Eventually.TrueAsync(async () => await ProblemsAsync() == "", "the step has ended");

        var trip = await UntilAsync(Undone);
        Assert.Equal("flight", trip.State.Done);
        Assert.Contains("Timeout of 00:00:01", trip.UndoReason);
    }

    [Fact]
    public async Task Timeouts_of_a_step_that_blocks_in_a_callback_of_its_token_count_as_attempts()
    {
        using var unblocked = new ManualResetEventSlim();
        On["mail"] = async call =>
        {
            // A token runs its newest callback first, so this one must follow the library's.
            await Task.Delay(TimeSpan.FromMilliseconds(100), CancellationToken.None);
            await using var abort = call.Token.Register(() => unblocked.Wait(Eventually.DefaultBound));
            return await HoldAsync(call);
        };
        await DeployAsync("mail", step => step.Timeout = TimeSpan.FromMilliseconds(500));

        await BeginAsync();
        await Eventually.TrueAsync(async () => Calls.Count > 2 || await Trips.GetAsync<Trip>(Id) is { HasEnded: true }, "it has failed");
        unblocked.Set();
        _released.SetResult();

        Assert.Equal([1, 2], Calls.Select(call => call.Context.Attempt));
        Assert.Contains("Timeout of", (await UntilAsync(Undone)).UndoReason);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Retrying_sagas_share_the_workers_with_healthy_ones(bool asksToWait)
    {
        const int Failing = 60;
        Func<Task> onCall = () => Task.CompletedTask;
        On["mail"] = async call =>
        {
            await onCall();
            var isHealthy = call.Trip.Done == "healthy mail";
            return isHealthy ? call.Trip : throw (asksToWait ? new RetryLaterException(TimeSpan.Zero) : new IOException());
        };
        await DeployAsync("mail", RetryAtOnce, trip => trip.Group(TakeOneAtATime));
        await WriteAsync(tx => Enumerable.Range(0, Failing).ToList().ForEach(number => tx.Start($"acme/{number}", new Trip())));
        await Eventually.TrueAsync(() => Calls.Count > 3 * Failing, "all sagas retry");

        // The only worker is held while the healthy saga starts, so the count is exact.
        onCall = HoldWorkerAsync;
        await _entered.Task.WaitAsync(Eventually.DefaultBound);
        var before = Calls.Count;
        await WriteAsync(tx => tx.Start("acme/healthy", new Trip("healthy")));
        _released.SetResult();
        await UntilAsync(Completed, "acme/healthy");

        var retriesAhead = Calls.Skip(before).TakeWhile(call => call.Context.SagaId != "acme/healthy").Count();
        Assert.InRange(retriesAhead, 0, 2);

        Task HoldWorkerAsync()
        {
            _entered.TrySetResult();
            return _released.Task;
        }

        static void TakeOneAtATime(ConsumerGroupOptions group)
        {
            group.MaxConcurrency = 1;
            group.BatchSize = 1;
        }

        static void RetryAtOnce(StepOptions step)
        {
            step.MaxAttempts = int.MaxValue;
            step.MaxRetryDelay = step.RetryDelay;
        }
    }

    [Fact]
    public async Task Signal_before_the_start_is_kept_and_its_id_counts_once()
    {
        await DeployAsync("flight wait wait2");

        await ApproveAsync("ann", signalId: "1");
        await ApproveAsync("eve", signalId: "1");
        await WriteAsync(tx => tx.SendStart(Id, new Trip()));
        await Trips.RetryAsync(await UntilAsync(trip => trip is { Step: "wait2", AwaitedSignal: "approved" }));
        await ApproveAsync("eve", signalId: "1");
        await ApproveAsync("bob", signalId: "2");

        Assert.Equal("flight ann bob", (await UntilAsync(Completed)).State.Done);
    }

    [Fact]
    public async Task Equal_signals_without_an_id_count_separately()
    {
        await DeployAsync("wait wait2");
        await BeginAsync();

        await ApproveAsync();
        await ApproveAsync();

        Assert.Equal("ann ann", (await UntilAsync(Completed)).State.Done);
    }

    [Theory]
    [InlineData(true, Completed)]
    [InlineData(false, Undone)]
    public async Task Arrival_in_Redis_decides_whether_a_signal_is_in_time_without_workers(bool isInTime, SagaStatus end)
    {
        var worker = await DeployWaitAsync();
        await BeginAsync();
        var deadline = (await UntilAsync(Waiting)).DueAt;
        await worker.StopAsync();
        var storage = (await DeployAsync("")).Services.Deployment().Store.Storage;

        await (isInTime ? ApproveAsync() : Task.CompletedTask);
        await Eventually.TrueAsync(
            async () => await storage.ReadTimeAsync(Id, CancellationToken.None) > deadline, "the deadline has passed");
        await (isInTime ? Task.CompletedTask : ApproveAsync());
        await DeployWaitAsync();

        Assert.Equal(end, (await UntilAsync(trip => trip.HasEnded)).Status);

        Task<IHost> DeployWaitAsync() => DeployAsync("flight", more: trip => trip.WaitFor<Approved>("offer", TimeSpan.FromSeconds(5)));
    }

    [Fact]
    public async Task Ignored_start_is_in_the_timeline_and_does_not_disturb_the_running_step()
    {
        await DeployAsync("flight hotel");
        await BeginAndHoldAsync("flight");

        var isStarted = await Store.TransactAsync(tx => tx.TryStartAsync(Id, new Trip("other")));
        var seen = await Store.TransactAsync(tx => tx.GetSagaAsync<Trip>(Id));
        _released.SetResult();
        var trip = await UntilAsync(Completed);

        Assert.False(isStarted);
        Assert.True(seen is { Status: Running, Step: "flight", State.Done: "" });
        Assert.Equal("flight, hotel", CallNames);
        Assert.Single(trip.Timeline, entry => entry.Text == "Ignored another start with this id.");
    }

    [Fact]
    public async Task Saga_that_has_begun_finishes_before_the_next_one_of_a_burst_begins()
    {
        await DeployAsync("flight hotel mail", more: trip => trip.Group(group => group.MaxConcurrency = 1));

        await WriteAsync(tx => Enumerable.Range(1, 3).ToList().ForEach(number => tx.Start($"acme/{number}", new Trip())));
        await UntilAsync(Completed, "acme/3");

        Assert.Equal("111222333", string.Concat(Calls.Select(call => call.Context.SagaId[^1])));
    }

    [Fact]
    public async Task Endless_loop_leaves_its_worker_to_other_sagas_and_can_be_cancelled()
    {
        Returns("mail", call => call.Context.SagaId == Id ? Next.GoTo("mail", new Trip()) : call.Trip);
        await DeployAsync("mail", more: trip => trip.Group(group => group.MaxConcurrency = 1));
        await BeginAsync();

        await BeginAsync("acme/2");
        await UntilAsync(Completed, "acme/2");
        await CancelAsync();

        await UntilAsync(Undone);
    }

    [Fact]
    public async Task Stopping_instance_stores_the_running_step_and_begins_no_other()
    {
        var first = await DeployAsync("flight hotel");
        await BeginAndHoldAsync("flight");
        first.Services.GetRequiredService<IHostApplicationLifetime>().StopApplication();

        _released.SetResult();
        await first.StopAsync();
        Assert.Equal("flight", CallNames);
        await DeployAsync("flight hotel");

        await UntilAsync(Completed);
        Assert.Equal("flight, hotel", CallNames);
    }

    [Fact]
    public async Task Saga_that_was_cancelled_before_its_start_runs_no_step()
    {
        await DeployAsync("flight");

        await CancelAsync();
        await WriteAsync(tx => tx.SendStart(Id, new Trip()));

        Assert.Equal("No longer needed.", (await UntilAsync(Undone)).UndoReason);
        Assert.Empty(Calls);
    }

    [Fact]
    public async Task Each_visit_of_a_step_has_its_own_key_and_its_own_undo()
    {
        Returns("mail", call => call.Trip.Done == "flight mail" ? Next.GoTo("flight", call.Trip) : Next.Fail("Refused."));
        await DeployAsync("flight mail", step => step.UndoAllRuns = true);

        await BeginAsync();
        await UntilAsync(Undone);

        var keys = Calls.Select(call => call.Context.IdempotencyKey).ToList();
        Assert.Equal("flight, mail, flight, mail, undo flight, undo flight", CallNames);
        Assert.Equal([keys[2], keys[0]], keys[4..]);
        Assert.Distinct(keys[..4]);
    }

    [Fact]
    public async Task Failing_undo_is_stuck_until_an_operator_retries_or_skips_it()
    {
        Returns("hotel", _ => Next.Fail("Sold out."));
        Throws("undo hotel");
        Throws("undo flight");
        await DeployAsync("flight hotel");
        await BeginAsync();
        await UntilAsync(Stuck);
        Assert.Contains($"Failure stuck-sagas:{Name} (1)", await ProblemsAsync());

        // The second call comes from an operator who still sees the hotel. It must not skip the flight.
        var atHotel = Assert.Single((await Trips.ListAsync<Trip>(Stuck, "hotel")).Items);
        await Trips.SkipAsync(atHotel);
        var atFlight = await UntilAsync(trip => trip is { Status: Stuck, Step: "flight" });
        await Trips.SkipAsync(atHotel);
        On.Clear();
        await Trips.RetryAsync(atFlight);
        await UntilAsync(Undone);

        Assert.Equal("flight, hotel, undo hotel, undo hotel, undo flight, undo flight, undo flight", CallNames);
        Assert.Empty(await ProblemsAsync());
    }

    [Fact]
    public async Task Skip_has_no_effect_if_the_running_step_succeeds()
    {
        await DeployAsync("flight hotel");
        await BeginAndHoldAsync("flight");

        await Trips.SkipAsync(await UntilAsync(Running));
        _released.SetResult();

        Assert.Equal("flight hotel", (await UntilAsync(Completed)).State.Done);
    }

    [Fact]
    public async Task Changes_of_a_step_are_committed_only_with_its_successful_attempt()
    {
        Returns("flight", call =>
        {
            call.Context.OnCommit(tx => CreditAsync(tx, Id));
            call.Context.OnCommit(tx => tx.Delete<Account>(call.Context.Attempt == 1 ? "" : "acme/2"));
            return Next.Finish(call.Trip);
        });
        await DeployAsync("flight hotel");

        await BeginAsync();
        await UntilAsync(Completed);

        Assert.Equal("flight, flight", CallNames);
        Assert.Equal(1, await BalanceAsync(Id));
    }

    [Fact]
    public async Task Transactional_step_is_undone_only_if_it_has_succeeded()
    {
        await DeployAsync("", more: trip => trip.Step<Withdraw>("first").Step<Withdraw>("second"));
        await WriteAsync(tx => tx.Set(Id, new Account(1)));

        await BeginAsync();

        Assert.Equal("first", (await UntilAsync(Undone)).State.Done);
        Assert.Equal(1, await BalanceAsync(Id));
    }

    [Fact]
    public async Task Step_does_not_overwrite_a_change_of_its_state_by_other_code()
    {
        await DeployAsync("flight");
        await BeginAndHoldAsync("flight");

        await WriteAsync(tx => tx.Set(Id, new Trip("edited")));
        _released.SetResult();

        Assert.Equal("edited flight", (await UntilAsync(Completed)).State.Done);
    }

    [Theory]
    [InlineData("hotel wait flight")]
    [InlineData("early flight wait car hotel late")]
    public async Task Running_round_keeps_its_steps_and_their_order(string release)
    {
        await WaitAndStopAsync("flight wait hotel");

        await DeployAsync(release);
        await ApproveAsync();

        Assert.Equal("flight ann hotel", (await UntilAsync(Completed)).State.Done);
    }

    [Fact]
    public async Task Earlier_round_still_runs_and_undoes_a_retired_step()
    {
        Returns("mail", _ => Next.Fail("Refused."));
        await WaitAndStopAsync("flight wait hotel mail");

        await DeployAsync("flight wait hotel", step => step.IsRetired = true, trip => trip.Step<StepWithoutUndo>("mail"));
        await ApproveAsync();
        await UntilAsync(Undone);

        Assert.Equal("flight, hotel, mail, undo hotel, undo flight", CallNames);
    }

    [Fact]
    public async Task Unknown_step_is_named_and_waits_for_an_instance_that_has_it()
    {
        await WaitAndStopAsync("wait hotel mail");

        await DeployAsync("wait mail");
        await ApproveAsync();
        await UntilAsync(trip => trip.Error == "The service lacks the step 'hotel'.");
        Assert.Contains($"Failure stuck-sagas:{Name} (1)", await ProblemsAsync());
        await Latest.StopAsync();
        await DeployAsync("wait hotel mail");

        Assert.Equal("ann hotel mail", (await UntilAsync(Completed)).State.Done);
    }

    [Theory]
    [InlineData(SagaRepair.Skip, Completed, "flight, mail")]
    [InlineData(SagaRepair.Cancel, Undone, "flight, undo flight")]
    public async Task Operator_repairs_all_sagas_at_a_step_that_was_rolled_back(SagaRepair repair, SagaStatus end, string calls)
    {
        var ids = Enumerable.Range(0, 60).Select(number => $"acme/{number}").ToList();
        var release = await DeployAsync("flight wait survey mail");
        await WriteAsync(tx => ids.ForEach(id => tx.Start(id, new Trip())));
        await Task.WhenAll(ids.Select(id => UntilAsync(Waiting, id)));
        await release.StopAsync();
        await DeployAsync("flight wait mail");
        await WriteAsync(tx => ids.ForEach(id => tx.Signal<Trip>(id, new Approved("ann"))));
        await Task.WhenAll(ids.Select(id => UntilAsync(Stuck, id)));

        Assert.Equal(ids.Count, await Trips.RepairAllAsync<Trip>(repair, Stuck, "survey"));

        await Task.WhenAll(ids.Select(id => UntilAsync(end, id)));
        Assert.All(Calls.GroupBy(call => call.Context.SagaId, call => call.Name), own => Assert.Equal(calls, string.Join(", ", own)));
    }

    [Fact]
    public async Task Saga_with_a_dead_letter_is_stuck_and_continues_after_a_requeue()
    {
        Returns("hotel", call =>
        {
            call.Context.OnCommit(_ => throw new TransactionTimeoutException(TimeSpan.FromSeconds(10)));
            return call.Trip;
        });
        await DeployAsync("wait hotel", more: trip => trip.Group(group => group.MaxDeliveries = 2));
        await BeginAsync();
        await ApproveAsync();
        Assert.Contains("did not finish", (await UntilAsync(Stuck)).Error);
        await Eventually.HoldsAsync(async () => Assert.Contains($"dead-letters:saga:{Name} (1)", await ProblemsAsync()), "it is dead");

        On.Clear();
        await Latest.Services.GetRequiredService<IDeadLetters>().RequeueAllAsync($"saga:{Name}");

        Assert.Equal("ann hotel", (await UntilAsync(Completed)).State.Done);
    }

    [Fact]
    public async Task Service_without_steps_starts_a_saga_whose_state_is_then_upcast()
    {
        var client = await DeployAsync("");
        await BeginAsync();
        await WriteAsync(tx => tx.SendStart("acme/2", new Trip()));
        await client.StopAsync();

        await DeployAsync("flight", record: record => record.Version(2).Upcast<Trip>(1, old => old.After("upcast")));

        Assert.Equal("upcast flight", (await UntilAsync(Completed)).State.Done);
        Assert.Equal("upcast flight", (await UntilAsync(Completed, "acme/2")).State.Done);
    }

    [Fact]
    public async Task Rolling_back_an_index_of_the_state_undoes_no_saga()
    {
        var client = await DeployAsync("", record: record => record.Index(s_all));
        await BeginAsync();
        await client.Store().Query(s_all).CountAsync();
        await client.Store().MigrationOf<Trip>().RequireChangesAsync(default);

        ReleaseCheckOnlyWarns = true;
        var old = await DeployAsync("flight", step => step.MaxAttempts = 1, trip => trip.Group(group => group.MaxDeliveries = 3));
        var stuck = await UntilAsync(trip => trip.Status is Stuck or Undone);
        Assert.Equal(Stuck, stuck.Status);
        Assert.Contains("does not declare the index", stuck.Error);
        await old.StopAsync();

        await DeployAsync("flight", record: record => record.Index(s_all));
        await Trips.RetryAsync(stuck);
        Assert.Equal("flight", (await UntilAsync(Completed)).State.Done);
    }

    [Fact]
    public async Task Instance_with_steps_counts_as_a_writer_of_the_state_before_its_first_step()
    {
        var idle = await DeployAsync("flight");

        Assert.Contains(Name, idle.Services.Deployment().Migrations.DescribeInstance().Changes.Keys);
    }

    [Fact]
    public async Task New_unique_index_does_not_undo_a_saga_that_already_had_a_duplicate()
    {
        await WaitAndStopAsync("flight wait");
        await DeployAsync(
            "flight wait",
            more: trip => trip.Group(group => group.MaxDeliveries = 3),
            record: record => record.Index(new UniquePerPartitionKeyIndex<Trip, string>("seat", _ => "1A")));
        await WriteAsync(tx => tx.Set("acme/2", new Trip()));

        await ApproveAsync();
        var stuck = await UntilAsync(Stuck);
        Assert.Contains("cannot have the same 'seat'", stuck.Error);

        await WriteAsync(tx => tx.Delete<Trip>("acme/2"));
        await Trips.RetryAsync(stuck);
        Assert.Equal("flight ann", (await UntilAsync(Completed)).State.Done);
    }

    [Fact]
    public async Task New_index_that_throws_for_an_existing_state_does_not_undo_the_saga()
    {
        await WaitAndStopAsync("flight wait");
        await DeployAsync(
            "flight wait",
            more: trip => trip.Group(group => group.MaxDeliveries = 3),
            record: record => record.Index(s_seat));

        await ApproveAsync();

        Assert.Contains("cannot be indexed", (await UntilAsync(Stuck)).Error);
        Assert.DoesNotContain("undo", CallNames);
    }

    [Fact]
    public async Task Existing_duplicate_in_another_record_of_the_commit_does_not_undo_the_saga()
    {
        var old = await DeployAsync("");
        await WriteAsync(SetDuplicates);
        await old.StopAsync();
        On["flight"] = call =>
        {
            call.Context.OnCommit(SetDuplicates);
            return Task.FromResult(Next.Finish(call.Trip));
        };
        await DeployAsync(
            "flight",
            more: trip => trip.Group(group => group.MaxDeliveries = 3),
            record: record => record.Index(s_done));

        await BeginAsync();

        Assert.Contains("cannot have the same 'done'", (await UntilAsync(Stuck)).Error);
        Assert.DoesNotContain("undo", CallNames);

        static void SetDuplicates(IRedisTransaction tx)
        {
            tx.Set("acme/2", new Trip("same"));
            tx.Set("acme/3", new Trip("same"));
        }
    }

    [Theory]
    [InlineData("acme/2", "acme/3")]
    [InlineData("acme/3", "acme/2")]
    public async Task Step_that_duplicates_the_value_of_an_unmigrated_record_fails(string firstId, string secondId)
    {
        var old = await DeployAsync("");
        await WriteAsync(tx => tx.Set("acme/2", new Trip("same")));
        await old.StopAsync();
        Returns("flight", call =>
        {
            call.Context.OnCommit(tx => tx.Set(firstId, new Trip("same")));
            call.Context.OnCommit(tx => tx.Set(secondId, new Trip("same")));
            return Next.Finish(call.Trip);
        });
        await DeployAsync("flight", record: record => record.Index(s_done));

        await BeginAsync();

        await UntilAsync(Undone);
        Assert.Equal("flight, flight, undo flight", CallNames);
    }

    [Fact]
    public async Task Write_that_replaces_an_unreadable_state_gets_the_exception_of_the_index()
    {
        var newer = await DeployAsync("", record: record => record.Version(2));
        await WriteAsync(tx => tx.Set(Id, new Trip("long enough")));
        await newer.StopAsync();
        var shortened = new UniquePerPartitionKeyIndex<Trip, string>("done", trip => trip.Done[..5]);
        await DeployAsync("", record: record => record.Index(shortened));

        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(() => WriteAsync(tx =>
        {
            tx.Delete<Trip>(Id);
            tx.Set(Id, new Trip("x"));
        }));
    }

    [Fact]
    public async Task Query_after_a_write_reports_a_stored_state_that_cannot_be_indexed()
    {
        var old = await DeployAsync("", record: record => record.Index(s_done));
        await WriteAsync(tx => tx.Set(Id, new Trip()));
        await old.StopAsync();
        var current = await DeployAsync("", record: record => record
            .Index(s_done)
            .Index(s_seat));

        await Assert.ThrowsAsync<InvalidDataException>(() => current.Store().TransactAsync(tx =>
        {
            tx.Set(Id, new Trip());
            return tx.FindAsync(s_done, "flight", "acme");
        }));
    }

    [Fact]
    public async Task Upcast_with_a_random_result_does_not_count_as_a_change_of_the_state()
    {
        await DeployAsync("");
        await BeginAsync();

        await DeployAsync("flight", record: record => record.Version(2).Upcast<Trip>(1, old => old.After($"{Guid.NewGuid()}")));

        await UntilAsync(Completed);
        Assert.Equal("flight", CallNames);
    }

    [Fact]
    public async Task Step_is_repeated_if_a_migration_stores_another_result_of_the_upcast()
    {
        On["flight"] = HoldAsync;
        await DeployAsync("");
        await BeginAsync();
        var current = await DeployAsync(
            "flight",
            step => step.MaxAttempts = 1,
            record: record => record.Version(2).Upcast<Trip>(1, old => old.After($"{Guid.NewGuid()}")));
        await _entered.Task.WaitAsync(Eventually.DefaultBound);

        await current.Store().TransactAsync(tx => current.Store().MigrationOf<Trip>().MigrateAsync((Transaction)tx, Id));
        _released.SetResult();

        await UntilAsync(Completed);
    }

    [Fact]
    public async Task Step_that_takes_the_unique_value_of_another_record_fails_during_a_migration()
    {
        await DeployAsync("", record: record => record.Index(s_done));
        await WriteAsync(tx => tx.Set("acme/2", new Trip("flight")));
        await BeginAsync();

        await DeployAsync("flight", record: record => record.Index(s_done).Index(s_all));

        await UntilAsync(Undone);
        Assert.Equal("flight, flight, undo flight", CallNames);
    }

    [Fact]
    public async Task Saga_with_a_newer_state_waits_for_an_instance_that_can_read_it()
    {
        var old = await DeployAsync("flight");
        await DeployAsync("", record: record => record.Version(2));
        await BeginAsync();
        Assert.Contains("It has version 2", (await UntilAsync(Stuck)).Error);

        await old.StopAsync();
        await DeployAsync("flight", record: record => record.Version(2));

        Assert.Equal("flight", (await UntilAsync(Completed)).State.Done);
    }

    [Fact]
    public async Task Tenant_with_blocked_steps_does_not_delay_another_tenant()
    {
        On["flight"] = call => call.Context.SagaId == "other/1" ? Task.FromResult(Next.Continue(call.Trip)) : HoldAsync(call);
        await DeployAsync("flight");
        var ids = Enumerable.Range(10, 60).Select(number => $"acme/{number}").ToList();
        await WriteAsync(tx => ids.ForEach(id => tx.Start(id, new Trip())));
        await _entered.Task.WaitAsync(Eventually.DefaultBound);

        await BeginAsync("other/1");
        await UntilAsync(Completed, "other/1");

        var first = await Trips.ListAsync<Trip>(Running);
        var second = await Trips.ListAsync<Trip>(Running, cursor: first.Next);
        _released.SetResult();
        Assert.Equal(ids, first.Items.Concat(second.Items).Select(trip => trip.Id).Order());
        Assert.Null(second.Next);
    }

    [Fact]
    public async Task Ended_saga_is_deleted_with_its_state_and_its_id_gets_new_keys()
    {
        await DeployAsync("mail", more: trip => trip.RetentionPeriod(TimeSpan.FromSeconds(1)));

        await BeginAsync();
        await Eventually.TrueAsync(async () => await Store.GetAsync<Trip>(Id) is null, "the state is deleted");
        Assert.Equal(0, await SagaWriter.Of<Trip>(Get<DeploymentRoot>().Store).Store.CountAsync(Completed));
        await BeginAsync();

        await Eventually.TrueAsync(() => Calls.Count == 2, "the second saga has run");
        Assert.Distinct(Calls.Select(call => call.Context.IdempotencyKey));
    }

    [Fact]
    public async Task Late_skip_does_not_affect_a_new_saga_with_the_same_id()
    {
        var first = await DeployAsync("wait", more: trip => trip.RetentionPeriod(TimeSpan.FromSeconds(1)));
        await BeginAsync();
        var earlier = await UntilAsync(Waiting);
        await CancelAsync();
        await Eventually.TrueAsync(async () => await Store.GetAsync<Trip>(Id) is null, "the first saga is deleted");
        await first.StopAsync();
        await DeployAsync("wait");
        await BeginAsync();
        await UntilAsync(Waiting);

        await Trips.SkipAsync(earlier);
        await ApproveAsync();

        Assert.Equal("ann", (await UntilAsync(Completed)).State.Done);
    }

    [Fact]
    public async Task Sagas_without_a_tenant_can_use_all_workers()
    {
        On["flight"] = call => call.Context.SagaId == "last" ? Task.FromResult(Next.Continue(call.Trip)) : HoldAsync(call);
        await DeployAsync("flight");
        await Task.WhenAll(Enumerable.Range(0, 7).Select(number => BeginAsync($"{number}")));

        await BeginAsync("last");
        var last = await UntilAsync(Completed, "last");
        _released.SetResult();

        Assert.Equal("flight", last.State.Done);
    }

    private async Task WaitAndStopAsync(string steps)
    {
        var host = await DeployAsync(steps);
        await BeginAsync();
        await UntilAsync(Waiting);
        await host.StopAsync();
    }

    private async Task BeginAndHoldAsync(string step)
    {
        On[step] = HoldAsync;
        await BeginAsync();
        await _entered.Task.WaitAsync(Eventually.DefaultBound);
    }

    private async Task<Next<Trip>> HoldAsync(Call call)
    {
        _entered.TrySetResult();
        await _released.Task;
        return call.Trip;
    }

    public sealed class Withdraw : ITransactionalStep<Trip>, IUndo<Trip>
    {
        public async Task<Next<Trip>> RunAsync(Trip state, IRedisTransaction tx, StepContext context)
        {
            if (await tx.GetAsync<Account>(Id) is { Balance: 0 })
            {
                return Next.Fail("The account is empty.");
            }
            await CreditAsync(tx, Id, -1);
            return state.After(context.Step);
        }

        public Task UndoAsync(Trip state, StepContext context, CancellationToken cancellationToken)
        {
            context.OnCommit(tx => CreditAsync(tx, Id));
            return Task.CompletedTask;
        }
    }
}
