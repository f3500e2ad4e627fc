using System.Diagnostics;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Benchmarks.Projections;

/// <summary>Each build runs in a new host, with a new version. As for Marten, its duration excludes the start of that host.</summary>
internal sealed class RedisTickets(string connectionString, IHost writer, List<string> ticketIds, List<string> teamIds) : ITicketStore
{
    private readonly IRedisStore _store = StoreOf(writer);
    private int _version;

    /// <summary>Gets the milliseconds that the host of each build has needed for its start, including the release check.</summary>
    public List<double> Starts { get; } = [];

    public static async Task<RedisTickets> StartAsync(string connectionString, List<string> ticketIds, List<string> teamIds)
        => new(connectionString, await StartHostAsync(connectionString, _ => { }), ticketIds, teamIds);

    public Task CreateAsync(string id, object[] events)
        => _store.TransactAsync(tx => Task.WhenAll(events.Select(happened => tx.AppendAsync<Ticket>(id, happened))));

    public Task AppendAsync(string id) => _store.TransactAsync(async tx =>
    {
        var ticket = await tx.GetAsync<Ticket>(id);
        await tx.AppendAsync<Ticket>(id, new TimeLogged(id, ticket!.Team, 1));
    });

    public async Task<int> ReadMinutesAsync(string id)
    {
        var ticket = await _store.GetAsync<Ticket>(id);
        return ticket!.Minutes;
    }

    public async Task<int> ReplayMinutesAsync(string id, int events)
    {
        var ticket = await _store.GetAtVersionAsync<Ticket>(id, events);
        return ticket!.Minutes;
    }

    public Task<Build> BuildTicketRowsAsync() => BuildAsync<TicketRow>(AddTicketRows, ticketIds, row => row.Minutes);

    public Task<Build> BuildTeamRowsAsync() => BuildAsync<TeamRow>(AddTeamRows, teamIds, row => row.Minutes);

    /// <summary>Returns the milliseconds from the return of each append until a read has its row.</summary>
    public async Task<List<double>> MeasureDelaysAsync(int appends)
    {
        using var host = await StartHostAsync(connectionString, AddTicketRows);
        await UntilBuiltAsync(host);
        List<double> delays = [];
        foreach (var id in ticketIds.Take(appends))
        {
            var before = await StoreOf(host).GetAsync<TicketRow>(id);
            await AppendAsync(id);
            var start = Stopwatch.GetTimestamp();
            while (await StoreOf(host).GetAsync<TicketRow>(id) == before)
            {
                // Each read takes two round trips, so the loop needs no pause.
            }

            delays.Add(Stopwatch.GetElapsedTime(start).TotalMilliseconds);
        }

        await host.StopAsync();
        return delays;
    }

    public async ValueTask DisposeAsync()
    {
        await writer.StopAsync();
        writer.Dispose();
    }

    private static IRedisStore StoreOf(IHost host) => host.Services.GetRequiredService<IRedisStore>();

    private static async Task<IHost> StartHostAsync(string connectionString, Action<RedisCoordinationBuilder> addProjection)
    {
        var builder = Disk.CreateHostBuilder();
        builder.Configuration["ConnectionStrings:redis"] = connectionString;
        addProjection(builder.Services.AddRedisCoordinationCore().NamedAfterHost().Record<Ticket>(record => record
            .StartsWith<TicketOpened>(Ticket.Create)
            .Fold<TimeLogged>((ticket, logged) => Ticket.Apply(logged, ticket))));
        var host = builder.Build();
        await host.StartAsync();
        return host;
    }

    private static async Task UntilBuiltAsync(IHost host)
    {
        while (await host.Services.GetRequiredService<IRecordMigrations>().ListAsync() is not [])
        {
            await Task.Delay(TimeSpan.FromMilliseconds(20));
        }
    }

    private void AddTicketRows(RedisCoordinationBuilder redis)
    {
        var version = ++_version;
        redis.Record<TicketRow>(record => record.Version(version).Projects<Ticket>(new TicketRow(), ticket => ticket
            .On<TimeLogged>((row, e) => new TicketRow(e.RecordId, row.Minutes + e.Event.Minutes))));
    }

    private void AddTeamRows(RedisCoordinationBuilder redis)
    {
        var version = ++_version;
        redis.Record<TeamRow>(record => record.Version(version).Projects<Ticket>(new TeamRow(), ticket => ticket
            .On<TimeLogged>(e => e.Event.Team, (row, e) => new TeamRow(e.Event.Team, row.Minutes + e.Event.Minutes))));
    }

    private async Task<Build> BuildAsync<TRow>(Action<RedisCoordinationBuilder> addProjection, List<string> ids, Func<TRow, int> minutesOf)
        where TRow : class
    {
        var start = Stopwatch.GetTimestamp();
        using var host = await StartHostAsync(connectionString, addProjection);
        var started = Stopwatch.GetTimestamp();
        await UntilBuiltAsync(host);
        var duration = Stopwatch.GetElapsedTime(started);
        Starts.Add(Stopwatch.GetElapsedTime(start, started).TotalMilliseconds);

        var rows = await Task.WhenAll(ids.Select(id => StoreOf(host).GetAsync<TRow>(id)));
        await host.StopAsync();
        return new Build(duration, [.. rows.OfType<TRow>().Select(minutesOf)]);
    }
}
