using System.Data.Common;

namespace AspireRedis.EntityFrameworkCore.Tests;

public sealed class LostConnectionTests(PostgresFixture postgres) : SqlTestBase(TestDatabase.On(postgres)), IClassFixture<PostgresFixture>
{
    [DatabaseFact]
    public Task Inbox_row_is_not_saved_without_the_changes_of_a_lost_transaction() => AssertSavedOnceAsync([1]);

    [DatabaseFact]
    public Task Function_writes_nothing_more_after_its_transaction_is_lost() => AssertSavedOnceAsync([1, 2]);

    /// <summary>Saves each number separately in one final commit, whose connection breaks at the end of the first save.</summary>
    private async Task AssertSavedOnceAsync(long[] numbers)
    {
        var app = await StartAsync(new App { Handle = (_, context, ledger) => context.CommitAsync(ledger, () => SaveAsync(ledger)) });
        var releases = 0;
        app.Faults.BeforeSavepointRelease = BreakOnceAsync;

        await app.PublishAsync(1);
        await app.Redis.AdvanceAsync(TimeSpan.FromSeconds(10));

        Assert.Equal(numbers, await app.NotesAsync());
        Assert.Equal(numbers.Length + 1, releases);

        async Task SaveAsync(Ledger ledger)
        {
            foreach (var number in numbers)
            {
                await App.AddNoteAsync(ledger, number);
                await ledger.SaveChangesAsync();
            }
        }

        async Task BreakOnceAsync(DbConnection connection)
        {
            if (Interlocked.Increment(ref releases) == 1)
            {
                await using var command = connection.CreateCommand();
                command.CommandText = "SELECT pg_terminate_backend(pg_backend_pid())";
                await command.ExecuteNonQueryAsync();
            }
        }
    }
}
