using Microsoft.EntityFrameworkCore.Storage;

namespace AspireRedis.EntityFrameworkCore.Tests;

/// <summary>Tests that an unsaved event causes an exception or a warning, also if contexts share a transaction.</summary>
public abstract class UnsavedEventCases(TestDatabase database) : SqlTestBase(database)
{
    [Fact]
    public async Task Events_of_a_failed_save_are_discarded_without_a_warning()
    {
        var app = await StartAsync();
        await app.SaveAsync(ledger => ledger.Add(new Counter { Id = "a" }));

        await Assert.ThrowsAsync<DbUpdateException>(() => app.SaveAsync(ledger =>
        {
            ledger.Add(new Counter { Id = "a" });
            ledger.Publish(new Said("added"));
        }));

        Assert.Empty(app.Problems);
    }

    [Fact]
    public async Task Disposing_a_context_logs_its_unsaved_events_with_and_without_a_pool()
    {
        var app = await StartAsync();
        foreach (var ledger in new[] { app.Open(), OpenWithoutPool(app) })
        {
            ledger.Publish(new Numbered("a", 1));
            await ledger.SaveChangesAsync();
            ledger.Publish(new Said("last"));
            await ledger.DisposeAsync();
        }

        await app.PublishAsync(2);

        Assert.Equal(2, app.Problems.Count());
        Assert.All(app.Problems, warning => Assert.Matches("Ledger .* 1 unsaved .* events:said", warning));
    }

    [Fact]
    public async Task Clearing_a_context_logs_its_unsaved_events()
    {
        var app = await StartAsync();

        await app.SaveAsync(ledger =>
        {
            ledger.Publish(new Said("cleared"));
            ledger.ChangeTracker.Clear();
            ledger.Publish(new Numbered("a", 1));
        });

        Assert.Contains("events:said", Assert.Single(app.Problems), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Retry_that_keeps_its_changes_publishes_once_and_logs_nothing()
    {
        var app = await StartAsync(new App { Retries = true });
        app.Faults.FailNextCommit();
        await using (var ledger = app.Open())
        {
            ledger.Publish(new Numbered("a", 1));
            await ledger.Database.CreateExecutionStrategy().ExecuteInTransactionAsync(
                () => ledger.SaveChangesAsync(acceptAllChangesOnSuccess: false), () => Task.FromResult(false));
            ledger.ChangeTracker.AcceptAllChanges();
        }

        await app.OutboxIsEmptyAsync();
        Assert.Equal([1], app.Numbers);
        Assert.Empty(app.Problems);
    }

    [Fact]
    public async Task Other_context_cannot_commit_until_the_events_are_saved()
    {
        var app = await StartAsync();
        await using var billing = OpenBilling(app);
        await using var transaction = await billing.Database.BeginTransactionAsync();
        await using (var ledger = OpenWithoutPool(app))
        {
            ledger.Publish(new Numbered("a", 1));
            await JoinAsync(ledger, billing);

            await Assert.ThrowsAsync<InvalidOperationException>(() => transaction.CommitAsync());
            await ledger.SaveChangesAsync();
        }

        await transaction.CommitAsync();

        await app.OutboxIsEmptyAsync();
        Assert.Equal([1], app.Numbers);
        Assert.Empty(app.Problems);
    }

    [Fact]
    public async Task Context_that_is_disposed_with_an_event_blocks_only_its_transaction()
    {
        var app = await StartAsync();
        await using var billing = OpenBilling(app);
        await using (var transaction = await billing.Database.BeginTransactionAsync())
        {
            await SaveNoteAsync(billing, 1);
            await using (var ledger = OpenWithoutPool(app))
            {
                await JoinAsync(ledger, billing);
                ledger.Publish(new Numbered("a", 1));
            }

            Assert.Throws<InvalidOperationException>(transaction.Commit);
        }

        billing.ChangeTracker.Clear();
        await billing.Database.BeginTransactionAsync();
        await SaveNoteAsync(billing, 2);
        await billing.Database.CommitTransactionAsync();

        Assert.Equal([2], await app.NotesAsync());
    }

    [Fact]
    public async Task Unsaved_event_is_rejected_after_another_context_returns_to_a_savepoint()
    {
        var app = await StartAsync();
        await using var billing = OpenBilling(app);
        await using var transaction = await billing.Database.BeginTransactionAsync();
        await using var ledger = OpenWithoutPool(app);
        await JoinAsync(ledger, billing);
        await transaction.CreateSavepointAsync("step");
        ledger.Publish(new Numbered("a", 1));

        await transaction.RollbackToSavepointAsync("step");

        await Assert.ThrowsAsync<DbUpdateException>(() => ledger.SaveChangesAsync());
    }

    [Fact]
    public async Task Second_context_can_publish_in_a_final_commit_but_cannot_commit_it()
    {
        App app = null!;
        app = await StartAsync(new App
        {
            Handle = (_, context, ledger) => context.CommitAsync(ledger, async () =>
            {
                await using var second = OpenWithoutPool(app);
                await JoinAsync(second, ledger);
                second.Publish(new Said("second"));
                await second.SaveChangesAsync();
                Assert.Throws<InvalidOperationException>(second.Database.CommitTransaction);
            }),
        });

        await app.PublishAsync(1);
        await app.Redis.WaitUntilIdleAsync();

        Assert.Equal([new Said("second")], app.Redis.Published<Said>());
        Assert.Single(await app.ReadAsync(ledger => ledger.Inbox));
    }

    [Fact]
    public async Task Save_that_fails_without_a_savepoint_blocks_only_its_transaction()
    {
        var app = await StartAsync();
        await using var ledger = app.Open();
        ledger.Database.AutoSavepointsEnabled = false;
        await using (var transaction = await ledger.Database.BeginTransactionAsync())
        {
            ledger.Update(new Counter { Id = "missing" });
            ledger.Publish(new Numbered("a", 1));
            await Assert.ThrowsAsync<DbUpdateConcurrencyException>(() => ledger.SaveChangesAsync());
            ledger.ChangeTracker.Clear();
            ledger.Publish(new Numbered("a", 2));
            await ledger.SaveChangesAsync();

            Assert.Throws<InvalidOperationException>(transaction.Commit);
        }

        ledger.Publish(new Numbered("a", 3));
        await ledger.SaveChangesAsync();

        await app.OutboxIsEmptyAsync();
        Assert.Equal([3], app.Numbers);
    }

    [Fact]
    public async Task Publishing_again_is_rejected_if_the_first_event_preceded_a_rolled_back_transaction()
    {
        var app = await StartAsync();
        await using var ledger = app.Open();
        ledger.Publish(new Numbered("a", 1));

        await ledger.Database.BeginTransactionAsync();
        await ledger.Database.RollbackTransactionAsync();

        Assert.Throws<InvalidOperationException>(() => ledger.Publish(new Numbered("a", 1)));
    }

    [Fact]
    public async Task Unsaved_event_of_a_shared_transaction_is_rejected_in_the_next_one()
    {
        var app = await StartAsync();
        await using var billing = OpenBilling(app);
        await using var ledger = OpenWithoutPool(app);
        await billing.Database.OpenConnectionAsync();
        await using (await billing.Database.BeginTransactionAsync())
        {
            await JoinAsync(ledger, billing);
            ledger.Publish(new Numbered("a", 1));
        }

        await using var next = await billing.Database.BeginTransactionAsync();

        // With SQLite, EF Core already rejects the first of these calls.
        Assert.Throws<InvalidOperationException>(() =>
        {
            ledger.Database.UseTransaction(next.GetDbTransaction());
            ledger.Publish(new Numbered("a", 2));
        });
    }

    [Fact]
    public async Task Failed_save_of_another_context_does_not_reject_an_unsaved_event()
    {
        var app = await StartAsync();
        await using var billing = OpenBilling(app);
        await using var transaction = await billing.Database.BeginTransactionAsync();
        await using var ledger = OpenWithoutPool(app);
        await JoinAsync(ledger, billing);
        ledger.Publish(new Numbered("a", 1));

        billing.Update(new Note { Id = 404 });
        await Assert.ThrowsAsync<DbUpdateConcurrencyException>(() => billing.SaveChangesAsync());
        await ledger.SaveChangesAsync();
        await transaction.CommitAsync();

        await app.OutboxIsEmptyAsync();
        Assert.Equal([1], app.Numbers);
    }

    private static Ledger OpenWithoutPool(App app) => new(app.Get<DbContextOptions<Ledger>>());

    private static Billing OpenBilling(App app) => app.Get<IDbContextFactory<Billing>>().CreateDbContext();

    private static async Task JoinAsync(DbContext joining, DbContext owner)
    {
        joining.Database.SetDbConnection(owner.Database.GetDbConnection());
        await joining.Database.UseTransactionAsync(owner.Database.CurrentTransaction!.GetDbTransaction());
    }

    private static Task<int> SaveNoteAsync(Billing billing, long number)
    {
        billing.Add(new Note { Number = number });
        return billing.SaveChangesAsync();
    }
}
