using System.Text.Json;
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
        var page = await store.Query(HelpDesk.RowsByAgent, agent).ToPageAsync(count: 1000);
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
        var rows = await Task.WhenAll(ids.Select(id => reader.GetAsync<TicketRow>(id)));
        Assert.Equal(expected.Select(row => JsonSerializer.Serialize(row)), rows.Select(row => JsonSerializer.Serialize(row)));

        var ofAnn = ids.Where((_, number) => expected[number]?.Agent == "ann").Order(StringComparer.Ordinal);
        Assert.Equal(ofAnn, await reader.TicketsOfAsync("ann"));
    }

    /// <param name="reader">The store with the rows.</param>
    /// <param name="version">The version of the figures.</param>
    /// <param name="deleted">The deleted histories that the rows must still count.</param>
    public async Task AssertFiguresAsync(IRedisStore reader, int version = 1, IEnumerable<Tally>? deleted = null)
    {
        var tallies = Histories.Select(history => Tally.Of(history.Select(entry => entry.Event))).Concat(deleted ?? []).ToList();
        foreach (var team in HelpDesk.Teams)
        {
            var parts = tallies.ConvertAll(tally => tally.ByTeam[team]);
            var minutes = version * parts.Sum(part => part.Minutes);
            var expected = (team, parts.Sum(part => part.Opened), minutes, parts.Sum(part => part.Watches));
            var row = await reader.GetAsync<TeamFigures>(team) ?? new TeamFigures();
            Assert.Equal(expected, (team, row.Opened, row.Minutes, row.Watches));
        }
    }

    private static TicketRow? RowOf(List<HistoryEntry> history)
    {
        if (history.Count == 0)
        {
            return null;
        }

        var events = history.ConvertAll(entry => entry.Event);
        var lastSet = events.FindLastIndex(happened => happened is WatchersSet);
        var laterAgents = events.Skip(lastSet + 1).OfType<TicketAssigned>().Select(assigned => assigned.Agent);
        var first = new TicketRow(events.OfType<TicketAssigned>().LastOrDefault()?.Agent)
        {
            Watchers = lastSet < 0 ? null : [.. ((WatchersSet)events[lastSet]).Teams, .. laterAgents],
        };
        return history.Aggregate(first, (row, entry) => row.After(entry.Version));
    }
}

/// <summary>The figures that one history adds to each team in version 1.</summary>
[RedisName("tally")]
internal sealed record Tally(Dictionary<string, TeamFigures> ByTeam)
{
    public static Tally Of(IEnumerable<object> events)
    {
        return new Tally(HelpDesk.Teams.ToDictionary(team => team, FiguresOf));

        TeamFigures FiguresOf(string team) => new(
            Opened: events.OfType<TicketOpened>().Count(opened => opened.Team == team),
            Minutes: events.OfType<TimeLogged>().Where(logged => logged.Team == team).Sum(logged => logged.Minutes),
            Watches: events.OfType<WatchersSet>().SelectMany(set => set.Teams).Count(watcher => watcher == team));
    }
}
