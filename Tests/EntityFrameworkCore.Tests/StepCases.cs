using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using static AspireRedis.Coordination.SagaStatus;

namespace AspireRedis.EntityFrameworkCore.Tests;

/// <summary>Tests the final commits of steps and jobs in SQL, with the in-memory Redis.</summary>
public abstract class StepCases(TestDatabase database) : SqlTestBase(database)
{
    private const string Id = "7";

    private readonly Script _script = new();
    private App _app = null!;

    [Fact]
    public async Task Step_and_its_undo_commit_once_although_each_write_to_Redis_fails()
    {
        await BeginAsync(isEachWriteFailing: true);
        await CancelAsync();

        Assert.True(await GetAsync() is { Status: Undone, State.Number: 1 });
        Assert.Equal([1, -1], await _app.NotesAsync());
        Assert.Equal([new Said("booked")], _app.Redis.Published<Said>());
    }

    [Fact]
    public async Task Step_that_throws_after_its_commit_continues_with_the_committed_result()
    {
        _script.AfterCommit = _ => throw new IOException();

        await BeginAsync();

        Assert.True(await GetAsync() is { Status: Waiting, State.Number: 1 });
        Assert.Equal(1, _script.Calls);
    }

    [Fact]
    public async Task Last_attempt_that_times_out_after_its_commit_has_succeeded()
    {
        _script.AfterCommit = _ => Task.Delay(TimeSpan.FromHours(1), _app.Redis.Clock, _script.Token);
        await BeginAsync(step => step.MaxAttempts = 1);

        await _app.Redis.AdvanceAsync(TimeSpan.FromMinutes(6));

        Assert.True(await GetAsync() is { Status: Waiting, Step: "wait", State.Number: 1 });
        Assert.Equal([1], await _app.NotesAsync());
    }

    [Fact]
    public async Task Result_stays_in_the_inbox_until_a_cancellation_has_stored_it()
    {
        _script.AfterCommit = CallOnCommit;
        await BeginAsync();
        Assert.Contains("cannot also change Redis", (await GetAsync()).Error);
        await _app.Redis.AdvanceAsync(TimeSpan.FromMinutes(3));

        await CancelAsync();

        Assert.True(await GetAsync() is { Status: Undone, State.Number: 1 });
        Assert.Equal([1, -1], await _app.NotesAsync());
        await _app.Redis.AdvanceAsync(TimeSpan.FromMinutes(3));
        await Eventually.TrueAsync(async () => await _app.ReadAsync(ledger => ledger.Inbox) is [], "the inbox is empty");
    }

    [Fact]
    public async Task Retry_reads_the_inbox_instead_of_running_the_step()
    {
        _script.AfterCommit = CallOnCommit;
        await BeginAsync();

        await _app.Get<ISagas>().RetryAsync(await GetAsync());
        await _app.Redis.WaitUntilIdleAsync();

        Assert.True(await GetAsync() is { Status: Waiting, State.Number: 1 });
        Assert.Equal(1, _script.Calls);
    }

    [Fact]
    public async Task Step_that_is_given_up_gets_a_row_without_a_result()
    {
        _script.BeforeCommit = _ => throw new PermanentFailureException("Sold out.");

        await BeginAsync();

        // The row's key refuses the commit of an attempt that still runs in a frozen instance.
        Assert.Null(Assert.Single(await _app.ReadAsync(ledger => ledger.Inbox)).Result);
        Assert.Equal(Undone, (await GetAsync()).Status);
        Assert.Empty(await _app.NotesAsync());
    }

    [Fact]
    public async Task Programming_errors_are_refused_before_the_commit()
    {
        _script.BeforeCommit = CallOnCommit;
        await BeginAsync();
        Assert.Contains("cannot also change Redis", (await GetAsync()).Error);

        _script.BeforeCommit = _ => Task.CompletedTask;
        _script.Following = "wiat";
        await _app.Get<ISagas>().RetryAsync(await GetAsync());
        await _app.Redis.WaitUntilIdleAsync();

        Assert.Contains("no step 'wiat'", (await GetAsync()).Error);
        Assert.Empty(await _app.NotesAsync());
    }

    [Fact]
    public async Task Job_commits_once_for_each_occurrence()
    {
        _app = await StartAsync(new App { Configure = redis => redis.AddRecurringJob<NoteJob>("notes", "0 * * * *") });
        _app.Redis.FailAfterEachWrite = true;
        _app.Faults.LoseNextCommitReply();

        await _app.Redis.AdvanceAsync(TimeSpan.FromHours(2));

        Assert.Equal(2, (await _app.NotesAsync()).Distinct().Count());
        Assert.Equal(2, (await _app.NotesAsync()).Count);
    }

    [Fact]
    public async Task Idle_outbox_logs_nothing_at_level_Information_but_the_application_does()
    {
        _app = await StartAsync();
        await _app.PublishAsync(1);
        await _app.OutboxIsEmptyAsync();
        _app.Log.Lines.Clear();

        await _app.Redis.AdvanceAsync(TimeSpan.FromMinutes(2));
        await _app.HealthAsync();
        Assert.DoesNotContain(_app.Log.Lines, line => line.Level >= LogLevel.Information);

        await _app.NotesAsync();
        Assert.Contains(_app.Log.Lines, line => line.Level == LogLevel.Information);
    }

    private static Task CallOnCommit(StepContext context)
    {
        context.OnCommit(tx => tx.Publish(new Said("through Redis")));
        return Task.CompletedTask;
    }

    private async Task BeginAsync(Action<StepOptions>? configure = null, bool isEachWriteFailing = false)
    {
        _app = await StartAsync(new App
        {
            ConfigureOutbox = outbox => outbox.InboxRetentionPeriod = TimeSpan.FromMinutes(1),
            Configure = redis => redis
                .AddSaga<Booking>(saga => saga.Step<Book>("book", configure).WaitFor<Said>("wait", TimeSpan.FromDays(1)))
                .Services.AddSingleton(_script),
        });
        _app.Redis.FailAfterEachWrite = isEachWriteFailing;
        await _app.SaveAsync(ledger => ledger.Start(Id, new Booking(0)));
        await _app.Redis.WaitUntilIdleAsync();
    }

    private async Task CancelAsync()
    {
        await _app.SaveAsync(ledger => ledger.Cancel<Booking>(Id, "No longer needed."));
        await _app.Redis.WaitUntilIdleAsync();
    }

    private async Task<SagaInfo<Booking>> GetAsync() => (await _app.Get<ISagas>().GetAsync<Booking>(Id))!;

    [RedisName("booking")]
    private sealed record Booking(long Number);

    private sealed class Script
    {
        public Func<StepContext, Task> BeforeCommit { get; set; } = _ => Task.CompletedTask;

        public Func<StepContext, Task> AfterCommit { get; set; } = _ => Task.CompletedTask;

        public string Following { get; set; } = "wait";

        public CancellationToken Token { get; set; }

        public int Calls { get; set; }
    }

    /// <summary>Adds a note with the number of the call. The undo adds one with the negated number from the state.</summary>
    private sealed class Book(Script script, Ledger ledger) : IStep<Booking>, IUndo<Booking>
    {
        public async Task<Next<Booking>> RunAsync(Booking state, StepContext context, CancellationToken cancellationToken)
        {
            script.Calls++;
            script.Token = cancellationToken;
            await script.BeforeCommit(context);
            var next = await context.CommitAsync(ledger, async () =>
            {
                await App.AddNoteAsync(ledger, script.Calls);
                ledger.Publish(new Said("booked"));
                return Next.GoTo(script.Following, new Booking(script.Calls));
            }, cancellationToken);
            await script.AfterCommit(context);
            return next;
        }

        public Task UndoAsync(Booking state, StepContext context, CancellationToken cancellationToken)
        {
            if (!context.HasStepSucceeded)
            {
                return Task.CompletedTask;
            }

            return context.CommitAsync(ledger, () => App.AddNoteAsync(ledger, -state.Number), cancellationToken);
        }
    }

    private sealed class NoteJob(Ledger ledger) : IRecurringJob
    {
        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken)
            => context.CommitAsync(ledger, () => App.AddNoteAsync(ledger, context.Occurrence.Ticks), cancellationToken);
    }
}
