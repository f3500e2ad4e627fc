using AspireRedis.Coordination;

namespace AspireRedis.Benchmarks.Projections;

// Marten generates code for these types, so they are public.
[RedisName("ticket-opened")]
public sealed record TicketOpened(string TicketId, string Team);

[RedisName("time-logged")]
public sealed record TimeLogged(string TicketId, string Team, int Minutes);

[RedisName("ticket")]
public sealed record Ticket(string Id, string Team, int Minutes)
{
    public static Ticket Create(TicketOpened opened) => new(opened.TicketId, opened.Team, 0);

    public static Ticket Apply(TimeLogged logged, Ticket ticket) => ticket with { Minutes = ticket.Minutes + logged.Minutes };
}

[RedisName("ticket-row")]
public sealed record TicketRow(string Id = "", int Minutes = 0);

[RedisName("team-row")]
public sealed record TeamRow(string Id = "", int Minutes = 0);

/// <summary>An event store that saves a ticket's state with each append.</summary>
internal interface ITicketStore : IAsyncDisposable
{
    Task CreateAsync(string id, object[] events);

    /// <summary>Reads a ticket, and logs one minute.</summary>
    Task AppendAsync(string id);

    Task<int> ReadMinutesAsync(string id);

    /// <summary>Applies the first events of a ticket without its stored state, and returns its minutes.</summary>
    Task<int> ReplayMinutesAsync(string id, int events);

    /// <summary>Builds a row for each ticket from nothing.</summary>
    Task<Build> BuildTicketRowsAsync();

    /// <summary>Builds a row for each team from nothing.</summary>
    Task<Build> BuildTeamRowsAsync();
}

/// <summary>The duration of a build, and the minutes in each of its rows.</summary>
internal sealed record Build(TimeSpan Duration, List<int> Minutes);
