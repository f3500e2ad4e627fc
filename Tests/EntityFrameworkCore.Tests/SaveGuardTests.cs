using Microsoft.EntityFrameworkCore.Storage;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.EntityFrameworkCore.Tests;

/// <summary>Tests where each kind of background work may save. <see cref="RequestCases"/> covers requests.</summary>
[Trait("Speed", "Fast")]
public sealed class SaveGuardTests() : SqlTestBase(TestDatabase.Sqlite())
{
    private static readonly Func<DbContext, Task>[] s_writes =
    [
        database => SaveNoteAsync(database),
        database => Task.FromResult((database.Add(new Note()), database.SaveChanges())),
        database => database.Set<Note>().ExecuteUpdateAsync(set => set.SetProperty(note => note.Number, 7)),
        database => database.Set<Note>().Where(note => note.Number < 0).ExecuteDeleteAsync(),
        database => database.Database.ExecuteSqlRawAsync("SELECT 1; UPDATE Notes SET Number = 7"),
    ];

    private readonly Script _script = new();
    private App _app = null!;

    private delegate Task FinalCommit(Func<Task> function);

    [Theory]
    [InlineData("handler")]
    [InlineData("give-up")]
    [InlineData("batch")]
    [InlineData("job")]
    [InlineData("step")]
    public async Task Save_outside_the_final_commit_is_refused_unless_it_is_repeatable(string kind)
    {
        await RunAsync(kind, async (ledger, _) =>
        {
            foreach (var write in s_writes)
            {
                await AssertRefusedAsync(ledger, write);
                await ledger.RunRepeatableAsync(() => write(ledger));
            }

            await ledger.Database.ExecuteSqlRawAsync("SELECT 'a;b'; PRAGMA user_version");
            await using var billing = OpenBilling();
            await SaveNoteAsync(billing);
        });

        Assert.Equal([7, 7, 0], await _app.NotesAsync());
    }

    [Theory]
    [InlineData("handler")]
    [InlineData("give-up")]
    [InlineData("job")]
    [InlineData("step")]
    public async Task Other_context_saves_in_a_final_commit_only_after_it_has_joined(string kind)
    {
        await RunAsync(kind, (ledger, commitAsync) => commitAsync(async () =>
        {
            DbContext[] others = [OpenBilling(), new Ledger(_app.Get<DbContextOptions<Ledger>>())];
            foreach (var other in others)
            {
                await using var disposal = other;
                foreach (var write in s_writes)
                {
                    await AssertRefusedAsync(other, write);
                }

                other.Database.SetDbConnection(ledger.Database.GetDbConnection());
                await other.Database.UseTransactionAsync(ledger.Database.CurrentTransaction!.GetDbTransaction());
                await SaveNoteAsync(other);
            }
        }));

        Assert.Equal([0, 0], await _app.NotesAsync());
    }

    [Fact]
    public async Task Context_without_an_outbox_cannot_save_in_a_final_commit_in_Redis()
    {
        _app = await StartAsync(new App
        {
            Handle = (_, context, _) => context.CommitAsync(async _ =>
            {
                await using var billing = OpenBilling();
                await SaveNoteAsync(billing);
            }),
        });
        await _app.PublishAsync(1);

        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => _app.Redis.WaitUntilIdleAsync());

        Assert.Contains("runs again after each conflict", refusal.Message, StringComparison.Ordinal);
        Assert.Empty(await _app.NotesAsync());
    }

    [Fact]
    public async Task Nested_calls_allow_each_of_their_contexts_until_they_return()
    {
        await RunAsync("handler", async (ledger, _) =>
        {
            await using var other = _app.Open();
            await ledger.RunRepeatableAsync(async () =>
            {
                await other.RunRepeatableAsync(async () =>
                {
                    await SaveNoteAsync(ledger);
                    await SaveNoteAsync(other);
                });
                await AssertRefusedAsync(other, SaveNoteAsync);
                await SaveNoteAsync(ledger);
            });
        });

        Assert.Equal(3, (await _app.NotesAsync()).Count);
    }

    [Fact]
    public async Task Handler_that_saves_before_a_failing_call_fails_its_test_and_stores_nothing()
    {
        _app = await StartAsync(new App
        {
            Handle = async (_, _, ledger) =>
            {
                await SaveNoteAsync(ledger);
                throw new IOException("The mail server is down.");
            },
        });
        await _app.PublishAsync(1);

        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => _app.Redis.WaitUntilIdleAsync());

        Assert.Contains("outside its final commit", refusal.Message, StringComparison.Ordinal);
        Assert.Empty(await _app.NotesAsync());
    }

    [Theory]
    [InlineData("SET app.tenant = 'a;b'", false)]
    [InlineData("set app.tenant = 'o''n;orth'; RESET ROLE;", false)]
    [InlineData(@"SET app.tenant = E'a\';b'", false)]
    [InlineData("SELECT $body$a;b$body$, \"c;d\"", false)]
    [InlineData("-- Wait; then go on.\n/* a; b */ LOCK TABLE notes", false)]
    [InlineData("WITH recent AS (SELECT 'delete') SELECT * FROM recent", false)]
    [InlineData("WITH gone AS (DELETE FROM notes RETURNING id) SELECT * FROM gone", true)]
    [InlineData("SET app.tenant = 'a'; DELETE FROM notes WHERE kind = 'b'", true)]
    [InlineData("SELECT 1 -- It's done.\n; DELETE FROM notes WHERE kind = ''", true)]
    [InlineData("SELECT $1; DELETE FROM notes WHERE id = $1", true)]
    [InlineData("CALL restock()", true)]
    public void Statement_is_judged_without_its_quoted_text_and_comments(string sql, bool mayChangeData)
        => Assert.Equal(mayChangeData, SqlStatements.MayChangeData(sql));

    private static Task<int> SaveNoteAsync(DbContext database)
    {
        database.Add(new Note());
        return database.SaveChangesAsync();
    }

    private static async Task AssertRefusedAsync(DbContext database, Func<DbContext, Task> write)
    {
        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => write(database));
        Assert.Matches("^Nothing was saved.*CommitAsync.*Only if.*RunRepeatableAsync", refusal.Message);
        database.ChangeTracker.Clear();
    }

    private Billing OpenBilling() => _app.Get<IDbContextFactory<Billing>>().CreateDbContext();

    /// <summary>Runs code once as the given kind of work, and passes on its exception.</summary>
    private async Task RunAsync(string kind, Func<Ledger, FinalCommit, Task> code)
    {
        _script.Code = code;
        _app = await StartAsync(new App
        {
            Handle = (_, context, ledger)
                => kind == "give-up" ? throw new PermanentFailureException("Refused.") : _script.RunAsync(ledger, context),
            GiveUp = (context, ledger) => _script.RunAsync(ledger, context),
            Configure = redis => redis
                .AddBatchHandler<Said, Work>("batches")
                .AddRecurringJob<Work>("job", "0 0 29 2 *")
                .AddSaga<Errand>(saga => saga.Step<Work>("step"))
                .Services.AddSingleton(_script),
        });

        await (kind switch
        {
            "batch" => _app.SaveAsync(ledger => ledger.Publish(new Said("batch"))),
            "job" => _app.Get<IRecurringJobs>().RunNowAsync("job"),
            "step" => _app.SaveAsync(ledger => ledger.Start("7", new Errand(1))),
            _ => _app.PublishAsync(1),
        });
        await _app.Redis.WaitUntilIdleAsync();
        await Assert.Single(_script.Runs);
    }

    [RedisName("errand")]
    private sealed record Errand(int Number);

    private sealed class Script
    {
        public Func<Ledger, FinalCommit, Task> Code { get; set; } = null!;

        public List<Task> Runs { get; } = [];

        public Task RunAsync(Ledger ledger, AttemptContext context) => RunAsync(ledger, function => context.CommitAsync(ledger, function));

        public Task RunAsync(Ledger ledger, FinalCommit commitAsync)
        {
            var run = Code(ledger, commitAsync);
            Runs.Add(run);
            return run;
        }
    }

    private sealed class Work(Script script, Ledger ledger) : IBatchHandler<Said>, IRecurringJob, IStep<Errand>
    {
        public Task HandleAsync(EventBatch<Said> batch, CancellationToken cancellationToken) => script.RunAsync(ledger, batch);

        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken) => script.RunAsync(ledger, context);

        public async Task<Next<Errand>> RunAsync(Errand state, StepContext context, CancellationToken cancellationToken)
        {
            await script.RunAsync(ledger, function => context.CommitAsync(ledger, async () =>
            {
                await function();
                return Next.Continue(state);
            }, cancellationToken));
            return state;
        }
    }
}
