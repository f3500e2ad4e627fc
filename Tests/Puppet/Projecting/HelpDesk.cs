using AspireRedis.Coordination;

namespace AspireRedis.Puppet.Projecting;

[RedisName("ticket")]
public sealed record Ticket(string Team);

[RedisName("ticket-opened")]
public sealed record TicketOpened(string TicketId, string Team);

[RedisName("ticket-assigned")]
public sealed record TicketAssigned(string TicketId, string Agent);

[RedisName("time-logged")]
public sealed record TimeLogged(string TicketId, string Team, int Minutes);

/// <summary>Replaces the teams that watch a ticket. A team can occur several times.</summary>
[RedisName("watchers-set")]
public sealed record WatchersSet(string TicketId, List<string> Teams);

[RedisName("survey")]
public sealed record Survey(int Stars);

[RedisName("survey-answered")]
public sealed record SurveyAnswered(string Team, int Stars);

/// <summary>A row with the id of its ticket.</summary>
/// <param name="Agent">The last agent.</param>
/// <param name="Trace">A checksum that depends on the version of each event, and on their order.</param>
[RedisName("ticket-row")]
public sealed record TicketRow(string? Agent = null, int Trace = 0)
{
    /// <summary>Gets the list of the last <see cref="WatchersSet"/> itself, to which each later assignment adds its agent.</summary>
    public List<string>? Watchers { get; init; }

    public TicketRow After(long version) => this with { Trace = (int)(((Trace * 31L) + version) % 1_000_003) };
}

/// <summary>A row that the tickets and surveys of one team share. Its id is the team's name.</summary>
[RedisName("team-figures")]
public sealed record TeamFigures(int Opened = 0, int Minutes = 0, int Stars = 0, int Watches = 0);

/// <summary>The declarations of a help desk, for the tests of projections.</summary>
public static class HelpDesk
{
    public static IReadOnlyList<string> Teams { get; } = ["billing", "sales", "shipping", "returns", "legal"];

    public static RecordIndex<TicketRow, string> RowsByAgent { get; } = new("by-agent", row => row.Agent);

    public static OrderedIndex<TeamFigures> AllFigures { get; } = new("all");

    /// <summary>Declares only where the histories are, as a service without their folds does.</summary>
    public static RedisCoordinationBuilder AddSources(this RedisCoordinationBuilder redis)
    {
        redis.Partition("tickets", 3).Record<Ticket>();
        return redis;
    }

    public static RedisCoordinationBuilder AddHistories(this RedisCoordinationBuilder redis)
    {
        redis.Partition("tickets", 3)
            .Record<Ticket>(record => record
                .StartsWith<TicketOpened>(opened => new Ticket(opened.Team))
                .Fold<TicketAssigned>((ticket, _) => ticket)
                .Fold<WatchersSet>((ticket, _) => ticket)
                .Fold<TimeLogged>((ticket, _) => ticket))
            .Event<WatchersSet>(set => set.TicketId)
            .Event<TicketOpened>(opened => opened.TicketId)
            .Event<TicketAssigned>(assigned => assigned.TicketId)
            .Event<TimeLogged>(logged => logged.TicketId);
        return redis.Record<Survey>(record => record.StartsWith<SurveyAnswered>(answered => new Survey(answered.Stars)));
    }

    /// <param name="redis">The builder.</param>
    /// <param name="onAssigned">Runs inside the projection's function, so that a test can make it fail or wait.</param>
    public static RedisCoordinationBuilder AddTicketRows(this RedisCoordinationBuilder redis, Action<TicketAssigned>? onAssigned = null)
    {
        redis.Partition("rows", 2).Record<TicketRow>(record => record
            .Index(RowsByAgent)
            .Projects<Ticket>(new TicketRow(), ticket => ticket
                .On<TicketOpened>((row, e) => row.After(e.Version))
                .On<TimeLogged>((row, e) => row.After(e.Version))
                .On<WatchersSet>((row, e) => row.After(e.Version) with { Watchers = e.Event.Teams })
                .On<TicketAssigned>((row, e) =>
                {
                    onAssigned?.Invoke(e.Event);
                    row.Watchers?.Add(e.Event.Agent);
                    return row.After(e.Version) with { Agent = e.Event.Agent };
                })));
        return redis;
    }

    /// <summary>Declares the figures. Each version multiplies the minutes by its number.</summary>
    public static RedisCoordinationBuilder AddFigures(this RedisCoordinationBuilder redis, int version = 1)
    {
        redis.Partition("teams", 4).Record<TeamFigures>(record => record
            .Version(version)
            .Index(AllFigures)
            .Projects<Ticket>(new TeamFigures(), ticket => ticket
                .On<TicketOpened>(e => e.Event.Team, (row, _) => row with { Opened = row.Opened + 1 })
                .OnEach<WatchersSet>(e => e.Event.Teams, AddWatches)
                .On<TimeLogged>(e => e.Event.Team, (row, e) => row with { Minutes = row.Minutes + (version * e.Event.Minutes) }))
            .Projects<Survey>(new TeamFigures(), survey => survey
                .On<SurveyAnswered>(e => e.Event.Team, (row, e) => row with { Stars = row.Stars + e.Event.Stars })));
        return redis;
    }

    // This changes the event, so another call with the same object would count nothing.
    private static TeamFigures AddWatches(TeamFigures row, string team, RecordEvent<WatchersSet> set)
        => row with { Watches = row.Watches + set.Event.Teams.RemoveAll(watcher => watcher == team) };
}
