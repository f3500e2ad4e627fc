using System.Text.Json.Serialization;
using AspireRedis.Coordination.Tests.Features.Projections.Support;
using AspireRedis.LocalServers;
using AspireRedis.Puppet.Projecting;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.Coordination.Tests.Features.Projections;

// Tests which events the functions get, and which rows they select.
public abstract partial class ProjectionCases
{
    private static readonly OrderedIndex<Account> s_all = new("all");

    [Fact]
    public async Task Row_that_takes_the_list_of_an_event_has_each_member_once_after_retries()
    {
        // Each first commit of rows has a conflict, so its functions run again.
        await StartWriterAsync();
        var reader = await StartBuiltAsync(redis => redis.AddSources().AddFigures().AddTicketRows().Services.InterceptCommits(
            (commit, storage) => commit is { IsFirstRun: true, Records.Count: > 0 }
                ? Task.FromResult<CommitOutcome>(new CommitOutcome.Conflict(["a conflict"]))
                : storage.CommitAsync(commit)));

        await Store.AppendAsync("t0", new TicketOpened("t0", "sales"), new WatchersSet("t0", ["legal"]), new TicketAssigned("t0", "bob"));
        await reader.Store().CatchUpAsync<Ticket>("t0");

        Assert.Equal(["legal", "bob"], (await reader.Store().GetAsync<TicketRow>("t0"))!.Watchers!);
        Assert.Equal(new TeamFigures(Watches: 1), await reader.Store().GetAsync<TeamFigures>("legal"));
    }

    [Fact]
    public async Task Each_function_gets_the_event_as_it_was_stored()
    {
        await StartBuiltAsync(redis => redis.AddHistories().Record<Journal>(record => record
            .Projects<Ticket>(new Journal(""), ticket => ticket
                .On<WatchersSet>(Consume, (row, e) => new Journal($"{row.Text}{Consume(e)};"))
                .On<WatchersSet>(Consume, (row, e) => new Journal($"{row.Text}{Consume(e)};")))));

        await Store.AppendAsync("t0", new TicketOpened("t0", "sales"), new WatchersSet("t0", ["legal", "sales"]));
        await Store.CatchUpAsync<Ticket>("t0");

        Assert.Equal(new Journal("legal+sales;legal+sales;"), await Store.GetAsync<Journal>("legal+sales"));

        static string Consume(RecordEvent<WatchersSet> set)
        {
            var text = string.Join('+', set.Event.Teams);
            set.Event.Teams.Clear();
            return text;
        }
    }

    [Fact]
    public async Task Event_changes_each_distinct_row_once()
    {
        await StartBuiltAsync(redis => redis
            .Record<Survey>(record => record.StartsWith<BasketBought>(_ => new Survey(0)))
            .Partition("products", 4).Record<Account>(record => record
                .Index(s_all)
                .Projects<Survey>(new Account(0), basket => basket.OnEach<BasketBought>(
                    e => e.Event.Lines?.Select(line => line.Sku),
                    (row, sku, e) => new Account(row.Balance + e.Event.Lines!.Where(line => line.Sku == sku).Sum(line => line.Units))))));

        await BuyAsync("a", [new("sofa", 1), new("lamp", 2), new(null, 9), new("sofa", 3)]);
        await BuyAsync("b", [.. Enumerable.Repeat(new BasketLine("nail", 1), 25)]);
        await BuyAsync("c", []);
        await BuyAsync("d", null);

        var rows = await Store.Query(s_all).ToPageAsync();
        Assert.Equal([("lamp", 2), ("nail", 25), ("sofa", 4)], rows.Items.Select(row => (row.Key, row.Value.Balance)));

        async Task BuyAsync(string id, List<BasketLine>? lines)
        {
            await Store.TransactAsync(tx => tx.AppendAsync<Survey>(id, new BasketBought(lines)));
            await Store.CatchUpAsync<Survey>(id);
        }
    }

    [Theory]
    [InlineData(0, "is empty")]
    [InlineData(513, "is longer than 512 bytes")]
    public async Task Invalid_row_id_blocks_its_record_and_names_the_function(int length, string fault)
    {
        var host = await StartBuiltAsync(redis => redis.AddHistories().AddFigures());

        await Store.AppendAsync("t0", new TicketOpened("t0", new string('x', length)));

        await Assert.ThrowsAsync<InvalidDataException>(() => Store.CatchUpAsync<Ticket>("t0"));
        var blocking = Assert.Single(Assert.Single(await StatusesOfAsync(host)).BlockingRecords);
        Assert.Matches($"function for TicketOpened has returned a row id that {fault}.* To skip an event, return null", blocking.Reason);
    }

    [Fact]
    public async Task Event_whose_class_was_renamed_blocks_the_build_until_it_gets_its_name()
    {
        await StartAsync(redis => redis.Record<Account>(record => record.StartsWith<Credited>(_ => new(0))));
        await Store.TransactAsync(tx => tx.AppendAsync<Account>("ann", new Credited("ann", 100)));

        var renamed = await StartAsync(DeclareDeposits);
        await CheckAsync(renamed);
        await SoonAsync(async () =>
        {
            var blocking = Assert.Single(Assert.Single(await StatusesOfAsync(renamed)).BlockingRecords);
            Assert.Contains("knows the event 'credited'. If its name was changed", blocking.Reason, StringComparison.Ordinal);
        });
        Assert.Equal(HealthStatus.Degraded, await CheckHealthAsync(renamed));
        await renamed.StopAsync();

        // Another name is another event, so the rows need a new version.
        var mended = await StartBuiltAsync(redis => DeclareDeposits(redis.ConfigureEvent<Deposited>(options => options.Name = "credited"), 2));
        await mended.Store().TransactAsync(tx => tx.AppendAsync<Account>("ann", new Deposited("ann", 5)));
        await mended.Store().CatchUpAsync<Account>("ann");
        Assert.Equal(new Journal("100 5 "), await mended.Store().GetAsync<Journal>("all"));
    }

    [Fact]
    public async Task Event_of_a_newer_release_is_skipped_with_a_warning_after_the_build()
    {
        var old = await StartBuiltAsync(DeclareDeposits);
        var newer = await StoreAsync(redis => redis.Record<Account>(record => record
            .StartsWith<Audited>(_ => new(0))
            .Fold<Deposited>((account, _) => account)));

        await newer.TransactAsync(tx => tx.AppendAsync<Account>("ann", new Audited("new")));
        await newer.TransactAsync(tx => tx.AppendAsync<Account>("ann", new Deposited("ann", 5)));
        await Store.CatchUpAsync<Account>("ann");

        Assert.Equal(new Journal("5 "), await Store.GetAsync<Journal>("all"));
        Assert.Equal(HealthStatus.Healthy, await CheckHealthAsync(old));
        await SoonAsync(() => Task.FromResult(Assert.Single(Warnings, text => text.Contains("'audited'", StringComparison.Ordinal))));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Start_fails_until_the_function_for_a_base_class_can_get_the_derived_event(bool hasFolds)
    {
        await StartAsync(DeclareFolds);
        await Store.TransactAsync(tx => tx.AppendAsync<Account>("ann", new Paid(1)));
        await Store.TransactAsync(tx => tx.AppendAsync<Account>("ann", new PaidByCard(20)));

        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => StartAsync(redis => Project(redis, namesDerived: false)));
        var reader = await StartBuiltAsync(redis => Project(redis, namesDerived: true));

        Assert.Matches("function for Paid would never get the event .*PaidByCard. Add On<PaidByCard>", refusal.Message);
        Assert.Equal(new Journal("1 20 "), await reader.Store().GetAsync<Journal>("ann"));

        static void DeclareFolds(RedisCoordinationBuilder redis)
            => redis.Record<Account>(record => record.StartsWith<Paid>(_ => new(0)).Fold<PaidByCard>((account, _) => account));

        void Project(RedisCoordinationBuilder redis, bool namesDerived)
        {
            if (hasFolds)
            {
                DeclareFolds(redis);
            }

            redis.Record<Journal>(record => record.Projects<Account>(new Journal(""), account =>
            {
                account.On<Paid>((row, e) => new Journal($"{row.Text}{e.Event.Amount} "));
                if (namesDerived)
                {
                    account.On<PaidByCard>((row, _) => row);
                }
            }));
        }
    }

    [Fact]
    public async Task Function_for_a_base_class_gets_the_derived_events_that_it_lists()
    {
        await StartAsync(redis => redis.Record<Account>(record => record
            .StartsWith<Moved>(_ => new(0))
            .Fold<Moved>((account, _) => account)));
        await Store.TransactAsync(tx => tx.AppendAsync<Account>("ann", new Moved()));
        await Store.TransactAsync(tx => tx.AppendAsync<Account>("ann", new MovedAbroad()));

        var reader = await StartBuiltAsync(redis => redis.Record<Journal>(record => record
            .Projects<Account>(new Journal(""), account => account.On<Moved>((row, e) => new Journal($"{row.Text}{e.Event.GetType().Name} ")))));

        Assert.Equal(new Journal("Moved MovedAbroad "), await reader.Store().GetAsync<Journal>("ann"));
    }

    private static void DeclareDeposits(RedisCoordinationBuilder redis) => DeclareDeposits(redis, version: 1);

    private static void DeclareDeposits(RedisCoordinationBuilder redis, int version) => redis
        .Record<Account>(record => record.StartsWith<Deposited>(_ => new(0)).Fold<Deposited>((account, _) => account))
        .Record<Journal>(record => record.Version(version).Projects<Account>(new Journal(""), account => account
            .On<Deposited>(_ => "all", (row, e) => new Journal($"{row.Text}{e.Event.Amount} "))));

    [RedisName("deposited")]
    public sealed record Deposited(string AccountId, long Amount = 1);

    public sealed record BasketLine(string? Sku, int Units);

    [RedisName("basket-bought")]
    public sealed record BasketBought(List<BasketLine>? Lines);

    [RedisName("paid")]
    public record Paid(int Amount);

    [RedisName("paid-by-card")]
    public sealed record PaidByCard(int Amount) : Paid(Amount);

    [RedisName("moved")]
    [JsonDerivedType(typeof(MovedAbroad), "abroad")]
    public record Moved;

    public sealed record MovedAbroad : Moved;
}
