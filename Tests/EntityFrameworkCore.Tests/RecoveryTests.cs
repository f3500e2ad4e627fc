using Microsoft.Extensions.DependencyInjection;
using StackExchange.Redis;
using static AspireRedis.Coordination.SagaStatus;

namespace AspireRedis.EntityFrameworkCore.Tests;

/// <summary>Tests steps and jobs whose commit is in SQL, while Redis does not have their result.</summary>
public sealed class RecoveryTests() : SqlTestBase(TestDatabase.Sqlite())
{
    private const string Id = "7";

    private readonly Script _script = new();
    private App _app = new();

    [Fact]
    public async Task Older_release_does_not_drop_a_new_property_of_a_committed_result()
    {
        await DeployAsync<SeatedTrip>(saga => saga.Step<ChooseSeat>("seat"));
        await SaveAsync(ledger => ledger.Start(Id, new SeatedTrip()));

        await DeployAsync<Trip>(saga => saga.Step<Book>("seat"));
        await RepairAsync(SagaRepair.Retry);
        await DeployAsync<SeatedTrip>(saga => saga.Step<ChooseSeat>("seat"));
        await _app.Redis.AdvanceAsync(TimeSpan.FromSeconds(10));

        var trip = await _app.Get<ISagas>().GetAsync<SeatedTrip>(Id);
        Assert.Equal((Completed, "12A"), (trip!.Status, trip.State.Seat));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Committed_step_is_undone_after_a_cancellation_in_a_release_without_it(bool isSkipped)
    {
        _script.AfterCommit = GetStuck;
        await DeployAsync<Trip>(saga => AddWait(saga.Step<Book>("hotel")));
        await SaveAsync(ledger => ledger.Start(Id, new Trip()));

        await DeployAsync<Trip>(AddWait);
        if (isSkipped)
        {
            await RepairAsync(SagaRepair.Skip);
        }

        await SaveAsync(Cancel);
        Assert.Equal(Stuck, (await GetAsync()).Status);
        await DeployAsync<Trip>(saga => AddWait(saga.Step<Book>("hotel")));
        await _app.Redis.AdvanceAsync(TimeSpan.FromSeconds(10));

        Assert.Equal(["hotel", "undo hotel"], await NotesAsync());
        Assert.True(await GetAsync() is { Status: Undone, State.Booked: "hotel" });
    }

    [Fact]
    public async Task Committed_last_pivot_completes_despite_a_cancellation_in_a_release_without_it()
    {
        _script.AfterCommit = GetStuck;
        await DeployAsync<Trip>(saga => saga.Step<Book>("hotel", step => step.IsPivot = true));
        await SaveAsync(ledger => ledger.Start(Id, new Trip()));

        await DeployAsync<Trip>(AddWait);
        await SaveAsync(Cancel);
        await DeployAsync<Trip>(saga => saga.Step<Book>("hotel", step => step.IsPivot = true));
        await _app.Redis.AdvanceAsync(TimeSpan.FromSeconds(10));

        Assert.Equal(Completed, (await GetAsync()).Status);
    }

    [Theory]
    [InlineData(false, Undone)]
    [InlineData(true, Completed)]
    public async Task Cancellation_and_its_delay_are_visible_while_SQL_is_down(bool isPivot, SagaStatus end)
    {
        _script.BeforeCommit = () => throw new IOException();
        await DeployAsync<Trip>(saga => _ = isPivot
            ? saga.Step<BookWithoutUndo>("hotel", step => step.IsPivot = true)
            : saga.Step<Book>("hotel"));
        await SaveAsync(ledger => ledger.Start(Id, new Trip()));
        _script.BeforeCommit = () => { };
        _app.Faults.AfterQuery = FailInInbox;
        await _app.Redis.AdvanceAsync(TimeSpan.FromSeconds(2));

        await _app.Get<IRedisStore>().WriteAsync(tx => tx.Cancel<Trip>(Id, "No longer needed."));
        await _app.Redis.AdvanceAsync(TimeSpan.FromSeconds(5));

        var waiting = await GetAsync();
        Assert.Equal((Stuck, CancellationStatus.Waiting), (waiting.Status, waiting.Cancellation));
        Assert.Contains("SQL is down.", waiting.Error);
        _app.Faults.AfterQuery = _ => { };
        await _app.Redis.AdvanceAsync(TimeSpan.FromSeconds(20));
        Assert.Equal(end, (await GetAsync()).Status);

        // The outbox stays readable, because AdvanceAsync checks it.
        static void FailInInbox(string sql)
        {
            if (sql.Contains("FROM \"redis_inbox\"", StringComparison.Ordinal))
            {
                throw new IOException("SQL is down.");
            }
        }
    }

    [Fact]
    public async Task Step_that_has_failed_after_a_pivot_can_commit_in_an_operators_retry()
    {
        _script.AfterCommit = _ => _script.BeforeCommit = () => throw new PermanentFailureException("Sold out.");
        await DeployAsync<Trip>(saga => saga.Step<Book>("flight", step => step.IsPivot = true).Step<Book>("hotel"));
        await SaveAsync(ledger => ledger.Start(Id, new Trip()));

        _script.BeforeCommit = () => { };
        await RepairAsync(SagaRepair.Retry);

        Assert.Equal(["flight", "hotel"], await NotesAsync());
    }

    [Theory]
    [InlineData(false, Undone, "hotel, undo hotel")]
    [InlineData(true, Waiting, "hotel")]
    public async Task Abort_first_stores_the_result_that_a_step_has_committed(bool isPivot, SagaStatus status, string notes)
    {
        _script.AfterCommit = GetStuck;
        await DeployAsync<Trip>(saga => AddWait(saga.Step<Book>("hotel", step => step.IsPivot = isPivot)));
        await SaveAsync(ledger => ledger.Start(Id, new Trip()));

        await RepairAsync(SagaRepair.Abort);

        Assert.Equal(status, (await GetAsync()).Status);
        Assert.Equal(notes, string.Join(", ", await NotesAsync()));
    }

    [Theory]
    [InlineData(SagaRepair.Cancel, true)]
    [InlineData(SagaRepair.Abort, false)]
    public async Task New_round_that_a_step_has_committed_is_final(SagaRepair repair, bool hasStep)
    {
        _script.AfterCommit = GetStuck;
        _script.Result = Next.ContinueAsNew;
        await DeployAsync<Trip>(saga => saga.Step<Book>("hotel"));
        await SaveAsync(ledger => ledger.Start(Id, new Trip()));
        await DeployAsync<Trip>(hasStep ? saga => saga.Step<Book>("hotel") : AddWait);

        await RepairAsync(repair);

        Assert.True(await GetAsync() is { Status: Stopped, State.Booked: "hotel" });
        Assert.Equal(["hotel"], await NotesAsync());
    }

    [Fact]
    public async Task Operator_can_skip_a_committed_result_that_a_unique_index_refuses()
    {
        _app = await StartAsync(new App
        {
            Configure = redis => redis
                .AddSaga<Trip>(saga => saga.Step<Book>("hotel", step => step.MaxAttempts = 1))
                .Record<Trip>(record => record.Index(new UniqueIndex<Trip, string>("booked", trip => trip.Booked)))
                .Services.AddSingleton(_script),
        });
        await SaveAsync(ledger => ledger.Start("other", new Trip()));
        await SaveAsync(ledger => ledger.Start(Id, new Trip()));
        await _app.Redis.AdvanceAsync(TimeSpan.FromMinutes(10));
        Assert.Equal(Stuck, (await GetAsync()).Status);

        await RepairAsync(SagaRepair.Skip);

        Assert.Equal(Completed, (await GetAsync()).Status);
    }

    [Fact]
    public async Task Write_outside_the_partition_after_a_commit_waits_for_an_operator()
    {
        _script.AfterCommit = _ => throw new PartitionException("Two partitions.");
        await DeployAsync<Trip>(saga => saga.Step<Book>("hotel"));

        await SaveAsync(ledger => ledger.Start(Id, new Trip()));

        Assert.True(await GetAsync() is { Status: Stuck, Error: "Two partitions." });
    }

    [Fact]
    public async Task Undo_commits_once_although_Redis_has_lost_the_progress()
    {
        await RunTwiceAsync(first: "hotel", second: null);

        Assert.Equal(["flight", "hotel", "undo hotel", "undo flight"], await NotesAsync());
    }

    [Fact]
    public async Task Step_does_not_take_the_result_of_another_after_Redis_has_lost_the_progress()
    {
        var trip = await RunTwiceAsync(first: "hotel", second: "tent");

        Assert.Equal("tent", trip.Booked);
    }

    [Fact]
    public async Task At_most_once_job_that_is_interrupted_after_its_commit_has_succeeded()
    {
        _app = await StartAsync(new App
        {
            Configure = redis => redis
                .AddRecurringJob<InterruptedJob>("job", "0 2 1 6 *", job => job.AtMostOnce = true)
                .Services.AddSingleton(_ => _app.Faults),
        });
        await _app.Redis.WaitUntilIdleAsync();

        await _app.Get<IRecurringJobs>().RunNowAsync("job");
        await _app.Redis.AdvanceAsync(TimeSpan.FromSeconds(10));

        var status = await _app.Get<IRecurringJobs>().GetAsync("job");
        Assert.Equal([1], await _app.NotesAsync());
        Assert.Equal(RecurringJobOutcome.Succeeded, Assert.Single(status!.History).Outcome);
    }

    // This call is refused after a commit in SQL, so the result does not reach Redis.
    private static void GetStuck(StepContext context) => context.OnCommit(_ => { });

    private static void Cancel(Ledger ledger) => ledger.Cancel<Trip>(Id, "No longer needed.");

    private static void AddWait(SagaBuilder<Trip> saga) => saga.WaitFor<Said>("wait", TimeSpan.FromDays(1));

    /// <summary>Lets a saga go to a step and cancels it. Then restores its earlier keys, and repeats that with another step.</summary>
    private async Task<Trip> RunTwiceAsync(string first, string? second)
    {
        await using var servers = await OwnServers.StartAsync();
        using var admin = await ConnectionMultiplexer.ConnectAsync(servers.ConnectionString);
        _app = await StartAsync(new App
        {
            RedisConnection = servers.ConnectionString,
            Configure = redis => redis.AddSaga<Trip>(Declare).Services.AddSingleton(_script),
        });
        await _app.SaveAsync(ledger => ledger.Start(Id, new Trip()));
        await UntilAsync(Waiting, "choice");
        var keys = admin.GetServers()[0].Keys(pattern: $"*}}:{Id}").ToArray();
        var values = await admin.GetDatabase().StringGetAsync(keys);

        await ChooseAndCancelAsync(first);
        await admin.GetDatabase().StringSetAsync([.. keys.Zip(values, KeyValuePair.Create)]);
        await ChooseAndCancelAsync(second);
        return (await GetAsync()).State;

        static void Declare(SagaBuilder<Trip> saga) => saga
            .Step<Book>("flight")
            .WaitFor<Said>("choice", TimeSpan.FromDays(1), (trip, said) => Next.GoTo(said.Text!, trip))
            .Step<Book>("hotel")
            .WaitFor<Said>("after-hotel", TimeSpan.FromDays(1))
            .Step<Book>("tent")
            .WaitFor<Said>("after-tent", TimeSpan.FromDays(1));
    }

    private async Task ChooseAndCancelAsync(string? step)
    {
        if (step is not null)
        {
            await _app.SaveAsync(ledger => ledger.Signal<Trip>(Id, new Said(step)));
            await UntilAsync(Waiting, $"after-{step}");
        }

        await _app.SaveAsync(Cancel);
        await UntilAsync(Undone, step: null);
    }

    private Task UntilAsync(SagaStatus status, string? step) => Eventually.TrueAsync(
        async () => await GetAsync() is { } trip && trip.Status == status && trip.Step == step,
        $"the saga is {status}");

    private async Task DeployAsync<T>(Action<SagaBuilder<T>> declare)
        where T : class
    {
        await StopAppsAsync();
        _app = await StartAsync(new App
        {
            Redis = _app.Redis,
            Configure = redis => redis.AddSaga<T>(saga => declare(saga.Name("trip"))).Services.AddSingleton(_script),
        });
    }

    private async Task SaveAsync(Action<Ledger> change)
    {
        await _app.SaveAsync(change);
        await _app.Redis.WaitUntilIdleAsync();
    }

    private async Task RepairAsync(SagaRepair repair)
    {
        Assert.Equal(1, await _app.Get<ISagas>().RepairAllAsync<Trip>(repair, Stuck));
        await _app.Redis.WaitUntilIdleAsync();
    }

    private async Task<SagaInfo<Trip>> GetAsync() => (await _app.Get<ISagas>().GetAsync<Trip>(Id))!;

    private Task<List<string>> NotesAsync() => _app.ReadAsync(ledger => ledger.Notes.OrderBy(note => note.Id).Select(note => note.Kind));

    [RedisName("trip")]
    private sealed record Trip(string? Booked = null);

    [RedisName("seated-trip")]
    private sealed record SeatedTrip(string? Booked = null, string? Seat = null);

    private sealed class Script
    {
        public Action BeforeCommit { get; set; } = () => { };

        public Func<Trip, Next<Trip>> Result { get; set; } = Next.Continue;

        public Action<StepContext> AfterCommit { get; set; } = _ => { };
    }

    private sealed class Book(Script script, Ledger ledger) : IStep<Trip>, IUndo<Trip>
    {
        public async Task<Next<Trip>> RunAsync(Trip state, StepContext context, CancellationToken cancellationToken)
        {
            script.BeforeCommit();
            var next = await context.CommitAsync(ledger, async () =>
            {
                await AddNoteAsync(context.Step);
                return script.Result(new Trip(context.Step));
            }, cancellationToken);
            script.AfterCommit(context);
            return next;
        }

        public async Task UndoAsync(Trip state, StepContext context, CancellationToken cancellationToken)
        {
            if (context.HasStepSucceeded)
            {
                await context.CommitAsync(ledger, () => AddNoteAsync($"undo {context.Step}"), cancellationToken);
            }
        }

        private async Task AddNoteAsync(string kind) => await ledger.AddAsync(new Note { Kind = kind });
    }

    private sealed class BookWithoutUndo(Script script, Ledger ledger) : IStep<Trip>
    {
        public Task<Next<Trip>> RunAsync(Trip state, StepContext context, CancellationToken cancellationToken)
            => new Book(script, ledger).RunAsync(state, context, cancellationToken);
    }

    private sealed class ChooseSeat(Ledger ledger) : IStep<SeatedTrip>
    {
        public async Task<Next<SeatedTrip>> RunAsync(SeatedTrip state, StepContext context, CancellationToken cancellationToken)
        {
            var next = Next.Continue(state with { Seat = "12A" });
            await context.CommitAsync(ledger, () => Task.FromResult(next), cancellationToken);
            GetStuck(context);
            return next;
        }
    }

    /// <summary>Loses the reply to its commit, and is interrupted while it checks the inbox.</summary>
    private sealed class InterruptedJob(Ledger ledger, SqlFaults faults) : IRecurringJob
    {
        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken)
        {
            faults.LoseNextCommitReply();
            faults.AfterQuery = InterruptOnce;
            return context.CommitAsync(ledger, () => App.AddNoteAsync(ledger, 1), cancellationToken);
        }

        private void InterruptOnce(string sql)
        {
            if (sql.Contains("FROM \"redis_inbox\"", StringComparison.Ordinal))
            {
                faults.AfterQuery = _ => { };
                throw new RetryLaterException(TimeSpan.FromSeconds(1));
            }
        }
    }
}
