using System.Transactions;
using AspireRedis.Testing;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Sql.Tests.Full;

/// <summary>Tests transactions that overlap, which SQLite does not allow.</summary>
public sealed class ConcurrentWriterTests(PostgresFixture postgres)
    : SqlTestBase(TestDatabase.On(postgres)), IClassFixture<PostgresFixture>
{
    [ProgramTheory(RequiredProgram.PostgreSql)]
    [InlineData(System.Data.IsolationLevel.ReadCommitted)]
    [InlineData(System.Data.IsolationLevel.Serializable)]
    public async Task Writer_of_a_key_waits_for_the_commit_of_an_earlier_one(System.Data.IsolationLevel level)
    {
        var app = await StartAsync();
        await using var first = app.Open();
        await using var transaction = await first.Database.BeginTransactionAsync(level);
        first.Publish(new Numbered("a", 1));
        first.SaveChanges();

        var second = app.PublishAsync(2);
        await WriterIsBlockedAsync();
        await transaction.CommitAsync();
        await second;

        await app.OutboxIsEmptyAsync();
        Assert.Equal([1, 2], app.Numbers);
        Assert.Empty(await app.ReadAsync(ledger => ledger.Set<OutboxLock>()));
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Retry_of_a_save_locks_its_key_again()
    {
        var app = await StartAsync();
        await using var first = app.Open();
        await using var transaction = await first.Database.BeginTransactionAsync();
        first.Publish(new Numbered("a", 1));
        var missing = first.Update(new Counter { Id = "missing" });
        await Assert.ThrowsAsync<DbUpdateConcurrencyException>(() => first.SaveChangesAsync());
        missing.State = EntityState.Detached;
        await first.SaveChangesAsync();

        var second = app.PublishAsync(2);
        await WriterIsBlockedAsync();
        await transaction.CommitAsync();
        await second;
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Lower_id_that_commits_later_is_still_published()
    {
        var app = await StartAsync();
        await using var slow = app.Open();
        await using var transaction = await slow.Database.BeginTransactionAsync();
        slow.Publish(new Numbered("a", 1));
        await slow.SaveChangesAsync();

        await app.PublishAsync(2, "b");
        await app.OutboxIsEmptyAsync();
        await transaction.CommitAsync();

        await app.OutboxIsEmptyAsync();
        Assert.Equal([2, 1], app.Numbers);
    }

    // https://github.com/MassTransit/MassTransit/issues/1627
    [ProgramTheory(RequiredProgram.PostgreSql)]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Ambient_transaction_publishes_only_if_it_completes(bool completes)
    {
        var app = await StartAsync();
        using (var scope = new TransactionScope(TransactionScopeAsyncFlowOption.Enabled))
        {
            await app.PublishAsync(1);
            Assert.Empty(app.Numbers);
            if (completes)
            {
                scope.Complete();
            }
        }

        await app.OutboxIsEmptyAsync();
        Assert.Equal(completes ? [1] : [], app.Numbers);
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Ambient_transaction_is_aborted_if_an_event_is_not_saved()
    {
        var app = await StartAsync();

        var exception = await Assert.ThrowsAsync<TransactionAbortedException>(async () =>
        {
            using var scope = new TransactionScope(TransactionScopeAsyncFlowOption.Enabled);
            await using (var ledger = app.Open())
            {
                ledger.Add(new Note { Number = 1 });
                ledger.Publish(new Numbered("a", 1));
                await ledger.SaveChangesAsync();
                ledger.Publish(new Numbered("a", 2));
            }

            // The pool returns the same context.
            await app.PublishAsync(3);
            scope.Complete();
        });

        Assert.Contains("Call SaveChanges first", exception.InnerException!.Message, StringComparison.Ordinal);
        Assert.Empty(await app.NotesAsync());
        await app.OutboxIsEmptyAsync();
        Assert.Empty(app.Numbers);
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Stalled_handler_commits_nothing_after_its_duplicate()
    {
        var stalled = new TestSignal("the first handler stalls");
        var resumed = new TaskCompletionSource();
        bool? result = null;
        var first = await StartAsync(new App
        {
            Handle = async (_, context, ledger) => result = await context.CommitAsync(ledger, async () =>
            {
                ledger.Add(new Note { Number = -1 });
                ledger.Publish(new Said("stalled"));
                await ledger.SaveChangesAsync();
                stalled.Raise();
                await resumed.Task;
            }),
        });
        await first.Get<IEventPublisher>().PublishAsync(new Numbered("a", 1), new() { EventId = "same" });
        await stalled.WaitAsync(1);

        // With a Redis of its own, the second instance does not know that the first one is handling the event.
        var second = new App { Redis = new InMemoryRedis(new TestClock()), Handle = App.NoteAsync };
        await StartAsync(second);
        await second.Get<IEventPublisher>().PublishAsync(new Numbered("a", 1), new() { EventId = "same" });
        await second.Redis.WaitUntilIdleAsync();
        resumed.SetResult();
        await first.Redis.WaitUntilIdleAsync();

        Assert.False(result);
        Assert.Equal([1], await first.NotesAsync());
        Assert.Empty(first.Redis.Published<Said>().Concat(second.Redis.Published<Said>()));
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Ids_that_the_client_generates_are_rejected()
    {
        var services = new ServiceCollection().AddDbContext<HiLo>(options => options.UseNpgsql(postgres.ConnectionString + ";Pooling=false"));
        services.AddRedisCoordinationCore().AddOutboxAndInbox<HiLo>("hilo");
        await using var provider = services.UseInMemoryRedis().BuildServiceProvider();
        var database = provider.GetRequiredService<HiLo>();
        await database.Database.EnsureCreatedAsync();

        var rejection = Assert.Throws<InvalidOperationException>(() => database.Publish(new Said("unordered")));

        Assert.Contains("HiLo", rejection.Message, StringComparison.Ordinal);
    }

    private Task WriterIsBlockedAsync() => Eventually.TrueAsync(
        async () => await postgres.ExecuteAsync("postgres", "SELECT 1 FROM pg_locks WHERE NOT granted") is 1,
        "the second writer waits");

    private sealed class HiLo(DbContextOptions<HiLo> options) : DbContext(options)
    {
        protected override void OnModelCreating(ModelBuilder modelBuilder) => modelBuilder.UseHiLo().AddOutboxAndInbox();
    }
}
