using System.Transactions;
using AspireRedis.Testing;
using Microsoft.Extensions.DependencyInjection;
using Npgsql;

namespace AspireRedis.EntityFrameworkCore.Tests;

/// <summary>Tests transactions that overlap, which SQLite does not allow.</summary>
public sealed class ConcurrentWriterTests(PostgresFixture postgres)
    : SqlTestBase(TestDatabase.On(postgres).WithCustomSettings()), IClassFixture<PostgresFixture>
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
        await Eventually.HoldsAsync(
            async () =>
            {
                ((TestClock)app.Redis.Clock).Advance(TimeSpan.FromMinutes(1));
                Assert.Empty(await app.ReadAsync(ledger => ledger.Set<OutboxLock>().IgnoreQueryFilters()));
            },
            "no lock row remains");
    }

    [ProgramTheory(RequiredProgram.PostgreSql)]
    [InlineData(true, 200)]
    [InlineData(false, 200)]
    [InlineData(true, 2)]
    public async Task Serializable_writers_do_not_abort_each_other(bool isAmbient, int keys)
    {
        var app = await StartAsync();

        await Parallel.ForAsync(0, 200, new ParallelOptions { MaxDegreeOfParallelism = 8 }, async (number, token) =>
        {
            using var scope = isAmbient ? new TransactionScope(TransactionScopeAsyncFlowOption.Enabled) : null;
            await using var ledger = app.Open();
            await using var transaction = isAmbient
                ? null
                : await ledger.Database.BeginTransactionAsync(System.Data.IsolationLevel.Serializable, token);
            ledger.Publish(new Numbered($"{number % keys}", number));
            await ledger.SaveChangesAsync(token);
            ledger.CancelScheduled<Numbered>($"{number % keys}");
            await ledger.SaveChangesAsync(token);
            await (transaction?.CommitAsync(token) ?? Task.CompletedTask);
            scope?.Complete();
        });

        await app.OutboxIsEmptyAsync();
        Assert.Equal(Enumerable.Sequence(0L, 199L, 1L), app.Numbers.Order());
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Transaction_that_is_aborted_by_a_deadlock_can_be_repeated()
    {
        var app = await StartAsync();
        var locked = new TestSignal("a writer has locked its first key");
        var deadlocks = 0;

        await Task.WhenAll(WriteAsync(1, "a", "b"), WriteAsync(2, "b", "a"));

        await app.OutboxIsEmptyAsync();
        Assert.NotEqual(0, deadlocks);
        Assert.Equal([1, 1, 2, 2], app.Numbers.Order());

        async Task WriteAsync(long number, params string[] keys)
        {
            try
            {
                await using var ledger = app.Open();
                await using var transaction = await ledger.Database.BeginTransactionAsync();
                foreach (var key in keys)
                {
                    ledger.Publish(new Numbered(key, number));
                    await ledger.SaveChangesAsync();
                    locked.Raise();
                    await locked.WaitAsync(2);
                }

                await transaction.CommitAsync();
            }
            catch (Exception e) when (e.GetBaseException() is PostgresException { SqlState: PostgresErrorCodes.DeadlockDetected })
            {
                deadlocks++;
                await WriteAsync(number, keys);
            }
        }
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Idle_timeout_of_PostgreSQL_frees_the_keys_of_a_suspended_writer()
    {
        var app = await StartAsync();
        await using var suspended = app.Open();
        await suspended.Database.BeginTransactionAsync();
        suspended.Publish(new Numbered("a", 1));
        await suspended.SaveChangesAsync();
        var second = app.PublishAsync(2);
        await WriterIsBlockedAsync();

        await suspended.Database.ExecuteSqlRawAsync("SET idle_in_transaction_session_timeout = 100");

        await second;
        await Assert.ThrowsAnyAsync<NpgsqlException>(() => suspended.Database.CommitTransactionAsync());
        await app.OutboxIsEmptyAsync();
        Assert.Equal([2], app.Numbers);
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Ambient_transaction_commits_if_a_save_follows_clearing_its_events()
    {
        var app = await StartAsync();
        using (var scope = new TransactionScope(TransactionScopeAsyncFlowOption.Enabled))
        {
            await app.PublishAsync(1);
            await app.SaveAsync(ledger =>
            {
                ledger.Publish(new Numbered("a", 2));
                ledger.ChangeTracker.Clear();
            });
            scope.Complete();
        }

        await app.OutboxIsEmptyAsync();
        Assert.Equal([1], app.Numbers);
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
    public async Task Ambient_transaction_is_aborted_after_a_conflict_in_a_save_with_events()
    {
        var app = await StartAsync();

        await Assert.ThrowsAsync<TransactionAbortedException>(async () =>
        {
            using var scope = new TransactionScope(TransactionScopeAsyncFlowOption.Enabled);
            await using var ledger = app.Open();
            ledger.Update(new Counter { Id = "missing" });
            ledger.Publish(new Numbered("a", 1));
            await Assert.ThrowsAsync<DbUpdateConcurrencyException>(() => ledger.SaveChangesAsync());
            ledger.ChangeTracker.Clear();
            ledger.Publish(new Numbered("a", 2));
            await ledger.SaveChangesAsync();
            scope.Complete();
        });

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

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Identity_column_for_the_outbox_is_accepted_in_a_model_with_HiLo()
    {
        var connection = postgres.ConnectionString + ";Pooling=false;Database=identity";
        var services = new ServiceCollection().AddDbContext<HiLoWithIdentity>(options => options.UseNpgsql(connection));
        services.AddRedisCoordinationCore().AddOutboxAndInbox<HiLoWithIdentity>("hilo");
        await using var provider = services.UseInMemoryRedis().BuildServiceProvider();
        var database = provider.GetRequiredService<HiLoWithIdentity>();
        await database.Database.EnsureCreatedAsync();

        database.Publish(new Said("ordered"));

        Assert.Equal(1, await database.SaveChangesAsync());
    }

    private Task WriterIsBlockedAsync() => Eventually.TrueAsync(
        async () => await postgres.ExecuteAsync("postgres", "SELECT 1 FROM pg_locks WHERE NOT granted") is 1,
        "the second writer waits");

    private sealed class HiLoWithIdentity(DbContextOptions<HiLoWithIdentity> options) : DbContext(options)
    {
        protected override void ConfigureConventions(ModelConfigurationBuilder configurationBuilder)
            => configurationBuilder.Properties<string>().HaveColumnType("varchar(10)");

        protected override void OnModelCreating(ModelBuilder modelBuilder)
        {
            modelBuilder.HasChangeTrackingStrategy(ChangeTrackingStrategy.ChangedNotifications).UseHiLo().AddOutboxAndInbox();
            var id = modelBuilder.Entity<OutboxEvent>().Property(row => row.Id).ValueGeneratedNever();

            id.ValueGeneratedOnAdd().UseIdentityColumn();
        }
    }

    private sealed class HiLo(DbContextOptions<HiLo> options) : DbContext(options)
    {
        protected override void OnModelCreating(ModelBuilder modelBuilder) => modelBuilder.UseHiLo().AddOutboxAndInbox();
    }
}
