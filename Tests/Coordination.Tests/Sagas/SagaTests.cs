using System.Collections.Concurrent;
using System.Diagnostics;
using System.Diagnostics.Metrics;
using AspireRedis.Coordination.Tests.Support.Sagas;
using AspireRedis.Testing;
using Microsoft.Extensions.Hosting;
using static AspireRedis.Coordination.SagaStatus;

namespace AspireRedis.Coordination.Tests.Sagas;

[Trait("Speed", "Fast")]
public sealed class SagaTests : SagaHosts
{
    private readonly InMemoryRedis _redis = new(new TestClock()) { DeliverEventsTwice = true, FailAfterEachWrite = true };

    [Fact]
    public async Task Wait_times_out_and_a_later_signal_changes_nothing()
    {
        await DeployAsync("flight wait hotel");
        await BeginAsync();

        Assert.Equal(Waiting, await StatusAfterAsync(TimeSpan.FromHours(47)));
        Assert.Equal(Undone, await StatusAfterAsync(TimeSpan.FromHours(2)));
        await ApproveAsync();

        Assert.Equal(Undone, await StatusAfterAsync(TimeSpan.FromHours(1)));
        Assert.Equal("flight, undo flight", CallNames);
    }

    [Fact]
    public async Task Signal_wins_if_its_timeout_is_queued_right_behind_it()
    {
        await DeployAsync("wait wait2");
        await BeginAsync();
        await _redis.WaitUntilIdleAsync();

        await Get<IConsumerGroups>().PauseAsync($"saga:{Name}", $"saga-{Name}");
        await ApproveAsync();
        await _redis.AdvanceAsync(TimeSpan.FromDays(3));
        Assert.Contains($"Warning overdue-sagas:{Name} (1)", await ProblemsAsync());
        await Get<IConsumerGroups>().ResumeAsync($"saga:{Name}", $"saga-{Name}");
        await _redis.WaitUntilIdleAsync();

        Assert.True(await Trips.GetAsync<Trip>(Id) is { Status: Waiting, Step: "wait2", State.Done: "ann" });
    }

    [Fact]
    public async Task Wait_without_a_deadline_is_never_overdue()
    {
        await DeployAsync("", more: trip => trip
            .WaitFor<Approved>("first", Timeout.InfiniteTimeSpan)
            .WaitUntil<Approved>("second", _ => null));
        await BeginAsync();

        Assert.Equal(Waiting, await StatusAfterAsync(TimeSpan.FromDays(30)));
        await ApproveAsync();
        Assert.Equal(Waiting, await StatusAfterAsync(TimeSpan.FromDays(30)));
        Assert.Empty(await ProblemsAsync());
        await ApproveAsync();

        Assert.Equal(Completed, await StatusAfterAsync(TimeSpan.Zero));
    }

    [Theory]
    [InlineData(1, Completed)]
    [InlineData(3, Undone)]
    public async Task Deadline_from_the_state_applies_to_a_signal_that_arrives_before_the_wait(int signalDay, SagaStatus end)
    {
        var deadline = _redis.Clock.GetUtcNow().AddDays(2);
        Returns("flight", call => Next.Continue(call.Trip).After(TimeSpan.FromDays(4)));
        await DeployAsync("flight", more: trip => trip.WaitUntil<Approved>("wait", _ => deadline));
        await BeginAsync();

        await _redis.AdvanceAsync(TimeSpan.FromDays(signalDay));
        await ApproveAsync();

        Assert.Equal(end, await StatusAfterAsync(TimeSpan.FromDays(4)));
    }

    [Fact]
    public async Task Signal_without_an_id_counts_once_although_it_is_delivered_twice()
    {
        await DeployAsync("wait wait2");
        await BeginAsync();

        await ApproveAsync();

        Assert.Equal(Waiting, await StatusAfterAsync(TimeSpan.FromHours(1)));
    }

    [Fact]
    public async Task Cancellation_does_not_overtake_the_signals_for_a_wait()
    {
        On["flight"] = async call =>
        {
            await Task.Delay(TimeSpan.FromSeconds(1), _redis.Clock, call.Token);
            return call.Trip;
        };
        await DeployAsync("flight", more: trip => trip
            .WaitFor<Approved>("collect", TimeSpan.FromDays(1), (state, signal) => Next.GoTo("collect", state.After(signal.By))));

        await WriteAsync(tx =>
        {
            tx.Start(Id, new Trip());
            Array.ForEach(["ann", "bob", "eve"], by => tx.Signal<Trip>(Id, new Approved(by)));
        });
        await _redis.WaitUntilIdleAsync();
        await CancelAsync();

        Assert.Equal(Undone, await StatusAfterAsync(TimeSpan.FromSeconds(1)));
        Assert.Equal("flight ann bob eve", (await Trips.GetAsync<Trip>(Id))!.State.Done);
    }

    [Fact]
    public async Task Repeatable_write_must_give_a_signal_id()
    {
        await DeployAsync("wait");

        await Assert.ThrowsAsync<ArgumentException>(
            "signalId", () => Store.WriteAsync(tx => tx.Signal<Trip>(Id, new Approved("ann")), new() { IsRepeatable = true }));
    }

    [Fact]
    public async Task Delay_and_retry_later_postpone_a_step_without_using_its_attempts()
    {
        Returns("flight", call => Next.Continue(call.Trip).After(TimeSpan.FromHours(10)));
        Returns("hotel", call => Calls.Count < 5 ? throw new RetryLaterException(TimeSpan.FromHours(1)) : call.Trip);
        await DeployAsync("flight hotel");
        await BeginAsync();

        Assert.Equal(Waiting, await StatusAfterAsync(TimeSpan.FromHours(9)));
        Assert.Equal(Running, await StatusAfterAsync(TimeSpan.FromHours(3)));
        Assert.Equal(Completed, await StatusAfterAsync(TimeSpan.FromHours(2)));
    }

    [Fact]
    public async Task Slow_commit_does_not_count_as_a_timeout_of_its_step()
    {
        Returns("flight", call =>
        {
            call.Context.OnCommit(_ => PassDeadlineAsync());
            return call.Trip;
        });
        await DeployAsync("flight", step => step.Timeout = TimeSpan.FromSeconds(10));
        await BeginAsync();

        Assert.Equal(Completed, await StatusAfterAsync(TimeSpan.FromHours(1)));
        Assert.Equal("flight", CallNames);

        Task PassDeadlineAsync()
        {
            ((TestClock)_redis.Clock).Advance(TimeSpan.FromSeconds(11));
            return Task.CompletedTask;
        }
    }

    [Fact]
    public async Task Timeout_of_a_step_follows_the_fake_clock()
    {
        On["flight"] = async call =>
        {
            await Task.Delay(TimeSpan.FromHours(1), _redis.Clock, call.Token);
            return call.Trip;
        };
        await DeployAsync("flight", step => step.Timeout = TimeSpan.FromSeconds(10));
        await BeginAsync();

        Assert.Equal(Undone, await StatusAfterAsync(TimeSpan.FromSeconds(30)));
        Assert.Equal("flight, flight, undo flight", CallNames);
    }

    [Fact]
    public async Task Each_attempt_has_a_metric_and_a_span_in_the_trace_of_the_start()
    {
        ConcurrentQueue<(string Tags, Activity Span)> attempts = [];
        using var spans = new ActivityListener
        {
            ShouldListenTo = source => source.Name == CoordinationDiagnostics.Name,
            Sample = (ref _) => ActivitySamplingResult.AllDataAndRecorded,
        };
        using var metrics = new MeterListener();
        metrics.InstrumentPublished = (instrument, listener) => listener.EnableMeasurementEvents(instrument);
        metrics.SetMeasurementEventCallback<double>((_, _, tags, _) =>
        {
            if (tags is [{ Key: "redis.saga.name" } name, .. var others] && Name == (string?)name.Value)
            {
                attempts.Enqueue((string.Join(' ', others.ToArray().Select(tag => tag.Value)), Activity.Current!));
            }
        });
        metrics.Start();
        ActivitySource.AddActivityListener(spans);
        Returns("flight", call => call.Context.Attempt == 1 ? throw new IOException() : Next.Fail("Sold out."));
        await DeployAsync("flight");

        using var request = CoordinationDiagnostics.ActivitySource.StartActivity("request")!;
        await BeginAsync();
        await _redis.AdvanceAsync(TimeSpan.FromMinutes(1));

        Assert.Equal(["flight run error", "flight run failed", "flight undo done"], attempts.Select(attempt => attempt.Tags));
        Assert.Equal($"{Name}: undo flight", attempts.Last().Span.DisplayName);
        Assert.All(attempts, attempt => Assert.Equal(request.TraceId, attempt.Span.TraceId));
    }

    [Fact]
    public async Task Invalid_declarations_and_calls_are_refused()
    {
        await Assert.ThrowsAsync<ArgumentException>(() => DeployAsync("flight flight"));
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>("MaxAttempts", () => DeployAsync("flight", step => step.MaxAttempts = 0));
        await Assert.ThrowsAsync<InvalidOperationException>(() => DeployAsync("flight", record: record => record.Name("other")));

        await DeployAsync("flight");
        await Assert.ThrowsAsync<ArgumentException>("signal", () => ApproveAsync());
        await Assert.ThrowsAsync<ArgumentException>("id", () => BeginAsync(""));
        await Assert.ThrowsAsync<InvalidOperationException>(() => WriteAsync(tx => tx.Start(Id, new Account(1))));
    }

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);

    private async Task<SagaStatus> StatusAfterAsync(TimeSpan period)
    {
        await _redis.AdvanceAsync(period);
        return (await Trips.GetAsync<Trip>(Id))!.Status;
    }
}
