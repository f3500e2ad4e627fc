using System.Text.Json;
using AspireRedis.Testing;
using Microsoft.AspNetCore.Http;
using Microsoft.EntityFrameworkCore.Storage;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.EntityFrameworkCore.Tests;

/// <summary>Tests idempotent requests that end in SQL. Each instance has its own Redis, so for the next one, Redis has lost all.</summary>
public abstract class RequestCases(TestDatabase database) : IAsyncLifetime
{
    private readonly List<SalesService> _services = [];

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public async ValueTask DisposeAsync()
    {
        foreach (var service in _services)
        {
            await service.DisposeAsync();
        }

        database.Dispose();
        GC.SuppressFinalize(this);
    }

    [Fact]
    public async Task Repetition_gets_the_committed_response_after_Redis_has_lost_the_key()
    {
        var first = await StartAsync();
        var reply = await first.PostAsync();
        await first.Redis.WaitUntilIdleAsync();
        var second = await StartAsync();

        Assert.Equal(new Reply(201, SalesService.BodyOf(Assert.Single(await first.SalesAsync()))), reply);
        Assert.Equal([new Sold("chair")], first.Redis.Published<Sold>());
        Assert.Equal(reply.Replayed, await first.PostAsync());
        Assert.Equal(422, (await second.PostAsync(sku: "table")).Status);
        Assert.Equal(reply.Replayed, await second.PostAsync());
        Assert.Equal((1, 0), (first.Runs, second.Runs));

        var ofOtherCaller = await second.PostAsync(caller: "bob");
        Assert.Equal(new Reply(201, SalesService.BodyOf((await first.SalesAsync())[1])), ofOtherCaller);
    }

    [Fact]
    public async Task Failed_commit_leaves_nothing_and_a_lost_reply_repeats_nothing()
    {
        var service = await StartAsync(new SalesService { ConfigureKey = key => key.IsOptional = true });
        service.AtStep = (step, _) => step == "committing" ? throw new TimeoutException() : Task.CompletedTask;
        Assert.Equal(500, (await service.PostAsync()).Status);
        Assert.Empty(await service.SalesAsync());

        service.AtStep = LoseReplyAsync;
        Reply[] replies = [await service.PostAsync(), await service.PostAsync(key: null), await service.PostAsync(key: null)];

        Assert.Equal((await service.SalesAsync()).Select(sale => new Reply(201, SalesService.BodyOf(sale))), replies);
        await service.Redis.WaitUntilIdleAsync();
        Assert.Equal(3, service.Redis.Published<Sold>().Count);

        Task LoseReplyAsync(string step, string sku)
        {
            if (step == "committing")
            {
                service.Faults.LoseNextCommitReply();
            }

            return Task.CompletedTask;
        }
    }

    [Fact]
    public async Task Response_has_generated_values_and_outlives_a_later_exception()
    {
        var service = await StartAsync();
        service.Endpoint = async (request, ledger) =>
        {
            await request.CommitAsync(ledger, () => Task.FromResult(ledger.Add(new Note()).Entity));
            throw new IOException();
        };

        var reply = await service.PostAsync();

        Assert.Equal(new Reply(200, SalesService.BodyOf(Assert.Single(await service.SalesAsync()))), reply);
    }

    [Fact]
    public async Task Refusal_of_a_duplicate_keeps_the_running_original_from_committing()
    {
        var original = await StartAsync();
        var duplicate = await StartAsync();
        foreach (var status in new[] { 409, 400 })
        {
            var key = $"key-{status}";
            Reply? refusal = null;
            duplicate.Endpoint = (_, _) => Task.FromResult(Results.Text("sold out", statusCode: status));
            original.Endpoint = async (request, ledger) =>
            {
                refusal = await duplicate.PostAsync(key);
                return await original.SellAsync(request, ledger);
            };

            Assert.Equal(503, (await original.PostAsync(key)).Status);
            Assert.Equal(new Reply(status, "sold out"), refusal);
            Assert.Empty(await original.SalesAsync());
        }

        // Only the invalid request may be corrected.
        duplicate.Endpoint = null;
        Assert.Equal(new Reply(409, "sold out", IsReplayed: true), await duplicate.PostAsync("key-409"));
        Assert.Equal(201, (await duplicate.PostAsync("key-400", sku: "table")).Status);
        Assert.Equal("table", Assert.Single(await original.SalesAsync()).Key);
    }

    [Fact]
    public async Task Duplicate_that_would_refuse_or_commit_gets_the_response_of_the_original()
    {
        var original = await StartAsync();
        var duplicate = await StartAsync();
        foreach (var key in new[] { "refuses", "commits" })
        {
            Reply? sale = null;
            duplicate.Endpoint = async (request, ledger) =>
            {
                sale = await original.PostAsync(key);
                return key == "refuses" ? Results.Conflict("sold out") : await duplicate.SellAsync(request, ledger);
            };

            var reply = await duplicate.PostAsync(key);

            Assert.Equal(201, sale!.Status);
            Assert.Equal(sale.Replayed, reply);
        }

        Assert.Equal(2, (await original.SalesAsync()).Count);
    }

    [Fact]
    public async Task Key_lasts_for_its_own_retention_period_and_is_then_deleted()
    {
        var service = await StartAsync(new SalesService { ConfigureKey = key => key.RetentionPeriod = TimeSpan.FromDays(30) });
        var clock = (TestClock)service.Redis.Clock;
        var reply = await service.PostAsync();
        await service.PostAsync("other");
        await service.Redis.WaitUntilIdleAsync();

        var earlier = await StartAsync(new SalesService { Redis = new(new TestClock(clock.GetUtcNow().AddDays(29))) });
        Assert.Equal(reply.Replayed, await earlier.PostAsync());

        // This instance starts too late to delete the expired rows, so the request must replace its row.
        var later = await StartAsync(new SalesService { Redis = new(new TestClock(clock.GetUtcNow().AddDays(31))) });
        var renewed = await later.PostAsync();
        Assert.Equal(new Reply(201, SalesService.BodyOf((await service.SalesAsync())[2])), renewed);

        clock.Advance(TimeSpan.FromDays(30));
        await UntilRowsRemainAsync(service, 1);
    }

    [Fact]
    public async Task Cleanup_for_the_results_of_steps_can_read_the_rows_of_requests()
    {
        var service = await StartAsync();
        await service.PostAsync();
        service.Endpoint = (_, _) => Task.FromResult(Results.Conflict());
        await service.PostAsync("closed");
        await service.Redis.WaitUntilIdleAsync();

        // Release 0.3.0 has only that cleanup. It reads this key with its user's permission for 'redis:*'.
        var results = await service.ReadAsync(ledger => ledger.Inbox.Select(mark => mark.Result!));
        Assert.Equal(["redis:no-saga", "redis:no-saga"], results.Select(result => JsonElement.Parse(result).GetProperty("key").GetString()));
        var later = await StartAsync(new SalesService { Redis = new(new TestClock(service.Redis.Clock.GetUtcNow().AddDays(9))) });
        await UntilRowsRemainAsync(later, 0);
    }

    [Fact]
    public async Task Save_outside_the_final_commit_is_refused_unless_it_is_repeatable()
    {
        var service = await StartAsync();
        Func<Ledger, Task>[] writes =
        [
            ledger => AddAndSaveAsync(ledger),
            ledger => Task.FromResult((ledger.Add(new Note()), ledger.SaveChanges())),
            ledger => PublishAndSaveAsync(ledger, new Note()),
            ledger => ledger.Notes.ExecuteUpdateAsync(set => set.SetProperty(note => note.Number, 7)),
            ledger => ledger.Counters.ExecuteDeleteAsync(),
            ledger => ledger.Database.ExecuteSqlRawAsync("SELECT 1; CREATE TABLE raw (id integer)"),
        ];
        foreach (var write in writes)
        {
            var before = (await service.SalesAsync()).Select(SalesService.BodyOf);
            var refusal = await RunAsync(service, write);
            Assert.Contains("RunRepeatableAsync", Assert.IsType<InvalidOperationException>(refusal).Message, StringComparison.Ordinal);
            Assert.Equal(before, (await service.SalesAsync()).Select(SalesService.BodyOf));
            Assert.Null(await RunAsync(service, ledger => ledger.RunRepeatableAsync(() => write(ledger))));
        }

        Assert.Equal([7L, 7L, 7L], (await service.SalesAsync()).Select(note => note.Number));
        Assert.Null(await RunAsync(service, ledger => PublishAndSaveAsync(ledger)));
        Assert.Null(await RunAsync(service, ledger => ledger.Database.ExecuteSqlRawAsync("SELECT 1;")));
        Assert.NotNull(await RunAsync(service, async ledger =>
        {
            await ledger.RunRepeatableAsync(() => ledger.SaveChangesAsync());
            await AddAndSaveAsync(ledger);
        }));
        await service.Redis.WaitUntilIdleAsync();
        Assert.Equal(2, service.Redis.Published<Sold>().Count);

        static Task AddAndSaveAsync(Ledger ledger)
        {
            ledger.Add(new Note());
            return ledger.SaveChangesAsync();
        }

        static Task PublishAndSaveAsync(Ledger ledger, params Note[] notes)
        {
            ledger.AddRange(notes);
            ledger.Publish(new Sold("chair"), isRepeatable: true);
            return ledger.SaveChangesAsync();
        }
    }

    [Fact]
    public async Task Without_the_database_a_refusal_is_not_sent()
    {
        var service = await StartAsync();
        service.Endpoint = (_, _) =>
        {
            service.Faults.BeforeConnect = () => throw new IOException();
            return Task.FromResult(Results.Conflict());
        };

        Assert.Equal(503, (await service.PostAsync()).Status);
    }

    [Fact]
    public async Task Error_response_with_unsaved_changes_commits_nothing_and_names_both_remedies()
    {
        var service = await StartAsync();
        IResult[] errors = [Results.BadRequest(), Results.Conflict("sold out"), Results.StatusCode(503), new LateStatus(409)];
        Action<Ledger>[] changes = [ledger => ledger.Add(new Note()), ledger => ledger.Publish(new Sold("chair"))];
        foreach (var (error, change) in errors.SelectMany(error => changes.Select(change => (error, change))))
        {
            service.Endpoint = async (request, ledger) => await request.CommitAsync(ledger, async () =>
            {
                ledger.Add(new Note());
                await ledger.SaveChangesAsync();
                change(ledger);
                return error;
            });

            Assert.Equal(500, (await service.PostAsync()).Status);
            Assert.Matches(@"SaveChanges to keep .* ChangeTracker\.Clear\(\) to drop", service.LastError);
        }

        await service.Redis.WaitUntilIdleAsync();
        Assert.Empty(await service.SalesAsync());
        Assert.Empty(await service.ReadAsync(ledger => ledger.Inbox));
        Assert.Empty(service.Redis.Published<Sold>());
    }

    [Fact]
    public async Task Half_made_change_that_the_database_would_refuse_still_names_the_remedies()
    {
        var service = await StartAsync();
        service.Endpoint = async (request, ledger) => await request.CommitAsync(ledger, () =>
        {
            ledger.Update(new Counter { Id = "missing" });
            return Task.FromResult(Results.Conflict());
        });

        Assert.Equal(500, (await service.PostAsync()).Status);
        Assert.Contains("ChangeTracker.Clear()", service.LastError, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Error_response_is_stored_unless_it_is_transient_and_nothing_was_saved()
    {
        var service = await StartAsync();
        await service.PostAsync("first");
        await using var scope = service.Services.CreateAsyncScope();
        var schema = scope.ServiceProvider.GetRequiredService<Ledger>().Model.GetDefaultSchema();
        var update = schema is null ? "UPDATE Notes SET number = number + 1" : $"UPDATE {schema}.\"Notes\" SET number = number + 1";
        var returning = $"{update} RETURNING number";
        await RunAsync(service, ledger => ledger.RunRepeatableAsync(() => SetAsync(ledger.Notes, 0)));
        (Func<Ledger, Task> Write, bool IsSaved, bool Changes)[] functions =
        [
            (ledger => ledger.Notes.CountAsync(), false, false),
            (ledger => ledger.Database.ExecuteSqlRawAsync("SELECT 1"), false, false),
            (ledger => SetAsync(ledger.Notes.Where(note => note.Id < 0), 1), false, false),
            (ledger => ChangeAsync(ledger, () => Task.Run(ledger.ChangeTracker.Clear)), false, false),
            (ledger => RunPlainSqlAsync(ledger), false, true),
            (ledger => ChangeAsync(ledger, () => ledger.SaveChangesAsync()), true, true),
            (ledger => ledger.Notes.ExecuteUpdateAsync(set => set.SetProperty(note => note.Number, note => note.Number + 1)), true, true),
            (ledger => ledger.Database.ExecuteSqlRawAsync(update), true, true),
            (ledger => ledger.Database.SqlQueryRaw<long>(returning).ToListAsync(), true, true),
        ];
        var expected = 0L;
        foreach (var status in new[] { 408, 409, 429, 503 })
        {
            foreach (var (write, isSaved, changes) in functions)
            {
                var key = $"{Guid.NewGuid()}";
                var error = new Reply(status, "no");
                var isStored = isSaved || status == 409;
                expected += isStored && changes ? 1 : 0;
                service.Endpoint = async (request, ledger) => await request.CommitAsync(ledger, async () =>
                {
                    await write(ledger);
                    return Results.Text("no", statusCode: status);
                });
                Assert.Equal(error, await service.PostAsync(key));

                service.Endpoint = async (request, ledger) => await request.CommitAsync(ledger, () => Task.FromResult("yes"));
                Assert.Equal(isStored ? error.Replayed : new Reply(200, "yes"), await service.PostAsync(key));
                Assert.Equal(expected, Assert.Single(await service.SalesAsync()).Number);
            }
        }

        static Task SetAsync(IQueryable<Note> notes, long number)
            => notes.ExecuteUpdateAsync(set => set.SetProperty(n => n.Number, number));

        static async Task ChangeAsync(Ledger ledger, Func<Task> finish)
        {
            var note = await ledger.Notes.AsTracking().SingleAsync();
            ledger.Entry(note).Property(changed => changed.Number).CurrentValue++;
            await finish();
        }

        async Task RunPlainSqlAsync(Ledger ledger)
        {
            await using var command = ledger.Database.GetDbConnection().CreateCommand();
            command.Transaction = ledger.Database.CurrentTransaction!.GetDbTransaction();
            command.CommandText = update;
            await command.ExecuteNonQueryAsync();
        }
    }

    [Fact]
    public async Task Refusal_with_an_open_connection_saves_nothing_that_its_endpoint_has_left()
    {
        var service = await StartAsync();
        service.Endpoint = async (_, ledger) =>
        {
            await ledger.Database.BeginTransactionAsync();
            ledger.Add(new Note());
            await ledger.RunRepeatableAsync(() => ledger.SaveChangesAsync());
            ledger.Add(new Note());
            return Results.NotFound();
        };

        Assert.Equal(404, (await service.PostAsync()).Status);

        Assert.Empty(await service.SalesAsync());
        Assert.Single(await service.ReadAsync(ledger => ledger.Inbox));
    }

    [Fact]
    public async Task Relay_that_starts_days_later_deletes_only_the_expired_responses()
    {
        var service = await StartAsync();
        await service.PostAsync();
        await service.Redis.WaitUntilIdleAsync();
        var later = await StartAsync(new SalesService { Redis = new(new TestClock(service.Redis.Clock.GetUtcNow().AddDays(3))) });
        var reply = await later.PostAsync("recent");

        await UntilRowsRemainAsync(later, 1);

        var withoutKeys = await StartAsync(new SalesService { Redis = new(new TestClock(later.Redis.Clock.GetUtcNow())) });
        Assert.Equal(reply.Replayed, await withoutKeys.PostAsync("recent"));
    }

    /// <summary>Runs code in a new request, and returns its exception.</summary>
    private static async Task<Exception?> RunAsync(SalesService service, Func<Ledger, Task> code)
    {
        Exception? failure = null;
        service.Endpoint = async (_, ledger) =>
        {
            failure = await Record.ExceptionAsync(() => code(ledger));
            return failure is null ? Results.Ok() : Results.Conflict();
        };
        var reply = await service.PostAsync($"{Guid.NewGuid()}");
        Assert.Equal(failure is null ? 200 : 409, reply.Status);
        return failure;
    }

    private static Task UntilRowsRemainAsync(SalesService service, int count) => Eventually.HoldsAsync(
        async () =>
        {
            ((TestClock)service.Redis.Clock).Advance(TimeSpan.FromMinutes(1));
            Assert.Equal(count, (await service.ReadAsync(ledger => ledger.Inbox)).Count);
        },
        "the expired rows are deleted");

    private async Task<SalesService> StartAsync(SalesService? service = null)
    {
        service ??= new SalesService();
        await service.StartAsync(database.Use);
        _services.Add(service);
        return service;
    }

    /// <summary>A result whose status is unknown until it is rendered.</summary>
    private sealed class LateStatus(int status) : IResult
    {
        public Task ExecuteAsync(HttpContext httpContext) => Results.StatusCode(status).ExecuteAsync(httpContext);
    }
}
