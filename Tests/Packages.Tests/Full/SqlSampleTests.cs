using System.Globalization;
using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Packages.Tests.Full;

/// <summary>Tests the samples that keep their data in PostgreSQL.</summary>
public sealed class SqlSampleTests(RedisFixture redis, PostgresFixture postgres)
    : SqlSampleTestBase(postgres), IClassFixture<RedisFixture>, IClassFixture<PostgresFixture>
{
    private const string Events = "events:item-sold:{default}";

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Late_write_of_a_suspended_process_is_rejected()
    {
        await using var suspended = Start("SqlFencing");
        await suspended.WaitForOutputAsync("In stock: 1");
        var fence = await SuspendBeforeWriteAsync(suspended);

        // Resumes the process when the next holder has read the stock, but not yet written it.
        await using var next = Start("SqlFencing");
        await Eventually.TrueAsync(async () => await FenceAsync() > fence, "the next holder stores its token", s_bound);
        suspended.Thaw();
        await suspended.WaitForOutputAsync("Rejected");
        await next.WaitForOutputAsync("In stock: ");

        // If a write were lost, the next one would repeat its number.
        Assert.Distinct(Stock().Matches(suspended.Output + next.Output).Select(m => m.Value));
    }

    [ProgramFact(RequiredProgram.PostgreSql)]
    public async Task Event_survives_a_crash_between_its_publication_and_its_deletion()
    {
        using var connection = await ConnectionMultiplexer.ConnectAsync(redis.ConnectionString);
        var database = connection.GetDatabase();
        int sold;
        await using (var killed = Start("SqlOutbox"))
        {
            await killed.WaitForOutputAsync("Published: ");
            await postgres.ExecuteAsync(OutboxDatabase,
                """
                CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE EXCEPTION ''No row can be deleted.''; END';
                CREATE TRIGGER refuse BEFORE DELETE ON "Outbox" EXECUTE FUNCTION refuse();
                """);
            await Eventually.TrueAsync(async () =>
            {
                var last = (await database.StreamRangeAsync(Events, count: 1, messageOrder: Order.Descending)).Single();
                var row = $"""SELECT 1 FROM "Outbox" WHERE "EventId" = '{last["event_id"]}'""";
                return await postgres.ExecuteAsync(OutboxDatabase, row) is 1;
            }, "an event is published, but not deleted");
            killed.Kill();
            sold = await SoldAsync();
            await postgres.ExecuteAsync(OutboxDatabase, "DROP FUNCTION refuse CASCADE");
        }

        await using var next = Start("SqlOutbox");
        await next.WaitForOutputAsync(string.Create(CultureInfo.InvariantCulture, $"Number = {sold + 1} "));

        var events = (await database.StreamRangeAsync(Events)).DistinctBy(e => e["event_id"]).Select(e => (int)e["number"]).ToList();
        Assert.Equal(Enumerable.Range(events[0], events.Count), events);
    }

    private ServiceProcess Start(string sample)
        => ServiceProcess.StartDotNet(BuiltProject.Path($"samples/{sample}"), new Dictionary<string, string?>
        {
            ["ConnectionStrings__redis"] = redis.ConnectionString,
            ["ConnectionStrings__postgres"] = postgres.ConnectionString,
        });

    /// <summary>Suspends the only running process after it has read the stock, and returns its fencing token.</summary>
    private async Task<long> SuspendBeforeWriteAsync(ServiceProcess process)
    {
        for (var attempt = 0; attempt < 20; attempt++)
        {
            var (fence, stock) = (await FenceAsync(), 0);
            await Eventually.TrueAsync(async () =>
            {
                stock = await StockAsync();
                return await FenceAsync() > fence;
            }, "the process stores its next token");
            process.Freeze();
            // On a busy machine, the process may already have written.
            if (await StockAsync() == stock)
            {
                return await FenceAsync();
            }
            process.Thaw();
        }
        throw new TimeoutException("The process was never suspended between its read and its write.");
    }

    private Task<long> FenceAsync() => ReadAsync<long>(FencingDatabase, "Fence");
}
