using System.Diagnostics;
using JasperFx.Events;
using JasperFx.Events.Projections;
using Marten;
using Marten.Events.Aggregation;
using Marten.Events.Projections;

namespace AspireRedis.Benchmarks.Projections;

/// <summary>The ticket is an inline snapshot, so that each append stores it. The rows are asynchronous projections.</summary>
internal sealed class MartenTickets(DocumentStore store, PeerDatabase database) : ITicketStore
{
    public static async Task<MartenTickets> StartAsync(PeerDatabase database)
    {
        var store = DocumentStore.For(options =>
        {
            options.Connection($"{database.ConnectionString};Max Auto Prepare=50;No Reset On Close=true");
            options.DisableNpgsqlLogging = true;
            options.Events.StreamIdentity = StreamIdentity.AsString;
            options.Events.AppendMode = EventAppendMode.Quick;
            options.Events.UseIdentityMapForAggregates = true;
            options.Projections.Snapshot<Ticket>(SnapshotLifecycle.Inline);
            options.Projections.Add(new TicketRowProjection(), ProjectionLifecycle.Async);
            options.Projections.Add(new TeamRowProjection(), ProjectionLifecycle.Async);
        });
        await store.Storage.ApplyAllConfiguredChangesToDatabaseAsync();
        return new MartenTickets(store, database);
    }

    public async Task CreateAsync(string id, object[] events)
    {
        await using var session = store.LightweightSession();
        session.Events.StartStream<Ticket>(id, events);
        await session.SaveChangesAsync();
    }

    public async Task AppendAsync(string id)
    {
        await using var session = store.LightweightSession();
        var stream = await session.Events.FetchForWriting<Ticket>(id);
        stream.AppendOne(new TimeLogged(id, stream.Aggregate!.Team, 1));
        await session.SaveChangesAsync();
    }

    public async Task<int> ReadMinutesAsync(string id)
    {
        await using var session = store.QuerySession();
        var ticket = await session.LoadAsync<Ticket>(id);
        return ticket!.Minutes;
    }

    public async Task<int> ReplayMinutesAsync(string id, int events)
    {
        await using var session = store.QuerySession();
        var ticket = await session.Events.AggregateStreamAsync<Ticket>(id, events);
        return ticket!.Minutes;
    }

    public Task<Build> BuildTicketRowsAsync() => BuildAsync<TicketRow>(row => row.Minutes);

    public Task<Build> BuildTeamRowsAsync() => BuildAsync<TeamRow>(row => row.Minutes);

    public ValueTask DisposeAsync() => store.DisposeAsync();

    private async Task<Build> BuildAsync<TRow>(Func<TRow, int> minutesOf)
        where TRow : class
    {
        // A new table has no statistics, which a database in use would have.
        await database.QueryAsync("analyze");

        var start = Stopwatch.GetTimestamp();
        using var daemon = await store.BuildProjectionDaemonAsync();
        await daemon.RebuildProjectionAsync<TRow>(CancellationToken.None);
        var duration = Stopwatch.GetElapsedTime(start);
        await daemon.StopAllAsync();

        await using var session = store.QuerySession();
        var rows = await session.Query<TRow>().ToListAsync();
        return new Build(duration, [.. rows.Select(minutesOf)]);
    }
}

public sealed partial class TicketRowProjection : SingleStreamProjection<TicketRow, string>
{
    public TicketRowProjection() => IncludeType<TimeLogged>();

    public override TicketRow? Evolve(TicketRow? snapshot, string id, IEvent e)
        => e.Data is TimeLogged logged ? new(id, (snapshot?.Minutes ?? 0) + logged.Minutes) : snapshot;
}

public sealed partial class TeamRowProjection : MultiStreamProjection<TeamRow, string>
{
    public TeamRowProjection()
    {
        IncludeType<TimeLogged>();
        Identity<TimeLogged>(logged => logged.Team);
    }

    public override TeamRow? Evolve(TeamRow? snapshot, string id, IEvent e)
        => e.Data is TimeLogged logged ? new(id, (snapshot?.Minutes ?? 0) + logged.Minutes) : snapshot;
}
