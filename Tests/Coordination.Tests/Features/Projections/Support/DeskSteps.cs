using AspireRedis.Harness;
using AspireRedis.Puppet.Projecting;

namespace AspireRedis.Coordination.Tests.Features.Projections.Support;

/// <summary>Writes to the <see cref="HelpDesk"/>, and compares its rows with a plain replay of its histories.</summary>
internal static class DeskSteps
{
    public static IEnumerable<string> Ids(int count) => Enumerable.Range(0, count).Select(number => $"t{number}");

    public static Task AppendAsync(this IRedisStore store, string id, params object[] events)
        => store.TransactAsync(tx => Task.WhenAll(events.Select(happened => tx.AppendAsync<Ticket>(id, happened))));

    /// <summary>Opens the tickets t0, t1 and so on, for the teams in turn. Each logs ten minutes.</summary>
    public static Task OpenAsync(this IRedisStore store, int count)
    {
        return Task.WhenAll(Ids(count).Select(OpenOneAsync));

        Task OpenOneAsync(string id, int number)
        {
            var team = HelpDesk.Teams[number % HelpDesk.Teams.Count];
            return store.AppendAsync(id, new TicketOpened(id, team), new TimeLogged(id, team, 10));
        }
    }

    public static Task DeleteAsync(this IRedisStore store, string id) => store.WriteAsync(tx => tx.Delete<Ticket>(id));

    public static async Task<List<string>> TicketsOfAsync(this IRedisStore store, string agent)
    {
        var page = await store.ListAsync<TicketRow>("by-agent", agent, count: 1000);
        return [.. page.Items.Select(item => item.Key).Order(StringComparer.Ordinal)];
    }

    public static async Task<Replayed> ReplayAsync(this IRedisStore store, int tickets)
    {
        var histories = await Task.WhenAll(Ids(tickets).Select(id => store.ReadHistoryAsync<Ticket>(id).ToListAsync().AsTask()));
        return new Replayed([.. histories]);
    }

    /// <summary>Waits until a reader has the rows that follow from the histories of a writer.</summary>
    public static async Task UntilExactAsync(this IRedisStore reader, IRedisStore writer, int tickets, int version = 1)
    {
        var replayed = await writer.ReplayAsync(tickets);
        await Eventually.HoldsAsync(() => replayed.AssertAsync(reader, version), "the rows equal the histories");
    }
}

/// <summary>The histories of the tickets t0, t1 and so on.</summary>
internal sealed record Replayed(List<List<HistoryEntry>> Histories)
{
    public async Task AssertAsync(IRedisStore reader, int version = 1)
    {
        await AssertTicketRowsAsync(reader);
        await AssertFiguresAsync(reader, version);
    }

    public async Task AssertTicketRowsAsync(IRedisStore reader)
    {
        var expected = Histories.ConvertAll(RowOf);
        var ids = DeskSteps.Ids(Histories.Count).ToList();
        Assert.Equal(expected, await Task.WhenAll(ids.Select(id => reader.GetAsync<TicketRow>(id))));

        var ofAnn = ids.Where((_, number) => expected[number]?.Agent == "ann").Order(StringComparer.Ordinal);
        Assert.Equal(ofAnn, await reader.TicketsOfAsync("ann"));
    }

    public async Task AssertFiguresAsync(IRedisStore reader, int version = 1)
    {
        var events = Histories.SelectMany(history => history).Select(entry => entry.Event).ToList();
        foreach (var team in HelpDesk.Teams)
        {
            var opened = events.OfType<TicketOpened>().Count(e => e.Team == team);
            var minutes = events.OfType<TimeLogged>().Where(e => e.Team == team).Sum(e => e.Minutes);
            var row = await reader.GetAsync<TeamFigures>(team) ?? new TeamFigures();
            Assert.Equal((team, opened, version * minutes), (team, row.Opened, row.Minutes));
        }
    }

    private static TicketRow? RowOf(List<HistoryEntry> history)
    {
        if (history.Count == 0)
        {
            return null;
        }

        var agent = history.Select(entry => entry.Event).OfType<TicketAssigned>().LastOrDefault()?.Agent;
        return history.Aggregate(new TicketRow(agent), (row, entry) => row.After(entry.Version));
    }
}
