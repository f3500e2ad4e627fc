using System.Data.Common;
using Npgsql;

namespace AspireRedis.EntityFrameworkCore.Tests;

public sealed class LostConnectionTests(PostgresFixture postgres) : SqlTestBase(TestDatabase.On(postgres)), IClassFixture<PostgresFixture>
{
    private int _savepointEnds;

    [Fact]
    public Task Inbox_row_is_not_saved_without_the_changes_of_a_lost_transaction() => AssertSavedOnceAsync([1]);

    [Fact]
    public Task Function_writes_nothing_more_after_its_transaction_is_lost() => AssertSavedOnceAsync([1, 2]);

    [Fact]
    public Task Event_is_not_published_without_the_data_of_a_lost_transaction() => AssertNothingIsSavedAsync(async ledger =>
    {
        await App.AddNoteAsync(ledger, 1);
        await ledger.SaveChangesAsync();
        ledger.Publish(new Numbered("a", await ledger.Notes.CountAsync()));
    });

    [Fact]
    public Task Data_is_not_saved_without_the_event_of_a_lost_transaction() => AssertNothingIsSavedAsync(async ledger =>
    {
        ledger.Publish(new Numbered("a", 1));
        await ledger.SaveChangesAsync();
        await App.AddNoteAsync(ledger, await ledger.Notes.CountAsync());
    });

    [Fact]
    public Task Conflict_that_the_application_handles_does_not_hide_a_lost_transaction() => AssertNothingIsSavedAsync(async ledger =>
    {
        try
        {
            ledger.Update(new Counter { Id = "missing" });
            await ledger.SaveChangesAsync();
        }
        catch (DbUpdateConcurrencyException)
        {
            ledger.ChangeTracker.Clear();
        }

        ledger.Publish(new Numbered("a", await ledger.Notes.CountAsync()));
    });

    /// <summary>Makes changes in the application's own transaction, whose connection breaks at the end of the first save.</summary>
    private async Task AssertNothingIsSavedAsync(Func<Ledger, Task> changeAsync)
    {
        var app = await StartAsync();
        app.Faults.BeforeSavepointEnd = BreakOnceAsync;
        await using var ledger = app.Open();

        var failure = await Record.ExceptionAsync(() => CommitAsync(() => changeAsync(ledger)));

        // An execution strategy would use the same context again.
        ledger.ChangeTracker.Clear();
        ledger.Publish(new Numbered("a", 2));
        await CommitAsync(() => App.AddNoteAsync(ledger, 2));
        await app.OutboxIsEmptyAsync();
        Assert.Equal([2], app.Numbers);
        Assert.Equal([2], await app.NotesAsync());
        Assert.True(failure is DbException { IsTransient: true }, $"{failure}");

        async Task CommitAsync(Func<Task> function)
        {
            await using var transaction = await ledger.Database.BeginTransactionAsync();
            await function();
            await ledger.SaveChangesAsync();
            await transaction.CommitAsync();
        }
    }

    /// <summary>Saves each number separately in one final commit, whose connection breaks at the end of the first save.</summary>
    private async Task AssertSavedOnceAsync(long[] numbers)
    {
        var app = await StartAsync(new App { Handle = (_, context, ledger) => context.CommitAsync(ledger, () => SaveAsync(ledger)) });
        app.Faults.BeforeSavepointEnd = BreakOnceAsync;

        await app.PublishAsync(1);
        await app.Redis.AdvanceAsync(TimeSpan.FromSeconds(10));

        Assert.Equal(numbers, await app.NotesAsync());
        Assert.Equal(numbers.Length + 1, _savepointEnds);

        async Task SaveAsync(Ledger ledger)
        {
            foreach (var number in numbers)
            {
                await App.AddNoteAsync(ledger, number);
                try
                {
                    await ledger.SaveChangesAsync();
                }
                catch (NpgsqlException)
                {
                    // A final commit must fail even if its function ignores the error.
                }
            }
        }
    }

    private async Task BreakOnceAsync(DbConnection connection)
    {
        if (Interlocked.Increment(ref _savepointEnds) == 1)
        {
            await postgres.ExecuteAsync("postgres", $"SELECT pg_terminate_backend({((NpgsqlConnection)connection).ProcessID}, 30000)");
        }
    }
}
