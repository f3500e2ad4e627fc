using AspireRedis.Coordination;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using StackExchange.Redis;

namespace AspireRedis.Benchmarks.Projections;

/// <summary>Compares appends, replays and builds with Marten on PostgreSQL. Both servers flush each commit, and have no replica.</summary>
internal sealed class ProjectionsSuite(Selection selection) : ISuite
{
    private const int EventsPerTicket = 50;
    private const int LongHistory = 2000;
    private const int Writers = 32;
    private const int Repeats = 3;

    private static readonly List<string> s_teams = [.. Enumerable.Range(0, 10).Select(number => $"team{number}")];
    private static readonly List<string> s_tickets = [.. Enumerable.Range(0, 1000).Select(number => $"t{number}")];

    public string Name => "projections";

    public IReadOnlyList<Disk> Disks => [Disk.Local];

    public IEnumerable<string> Parts => ["bytes", "build", "replay", "append", "delay"];

    public async Task<SuiteResult> RunAsync(bool quick)
    {
        var options = new RedisTopologyOptions { Replicas = 0, Sentinels = 0, Persistence = Disk.Current.Persistence };
        await using var redis = await LocalRedis.StartAsync(RedisTopology.Create(options));
        await using var database = new PeerDatabase("fsync=on", "synchronous_commit=on", "shared_buffers=512MB");
        await database.WaitUntilReadyAsync();
        await using var ours = await RedisTickets.StartAsync(redis.ConnectionString, s_tickets, s_teams);
        await using var marten = await MartenTickets.StartAsync(database);
        await FillAsync(ours);
        await FillAsync(marten);
        var length = TimeSpan.FromSeconds(quick ? 1 : 3);

        List<Measurement> results = [];
        if (selection.Includes("bytes"))
        {
            results.AddRange(await MeasureBytesAsync(redis.ConnectionString));
        }

        if (selection.Includes("build"))
        {
            await CompareAsync("build.tickets", "events/s", store => BuildAsync(store.BuildTicketRowsAsync, s_tickets.Count));
            await CompareAsync("build.sums", "events/s", store => BuildAsync(store.BuildTeamRowsAsync, s_teams.Count));
            results.Add(new("projection.build.start.ms", Statistics.Median(ours.Starts), "ms"));
        }

        if (selection.Includes("replay"))
        {
            // The long history is added after the builds, because they check the number of their rows.
            await CreateAsync(ours, "long", "night-shift", LongHistory);
            await CreateAsync(marten, "long", "night-shift", LongHistory);
            await database.QueryAsync("analyze");
            await CompareAsync($"replay{EventsPerTicket}", "events/s", store => ReplayAsync(store, s_tickets, EventsPerTicket, length));
            await CompareAsync($"replay{LongHistory}", "events/s", store => ReplayAsync(store, ["long"], LongHistory, length));
        }

        if (selection.Includes("append"))
        {
            await CompareAsync("append1", "1/s", store => AppendAsync(store, writers: 1, length));
            await CompareAsync($"append{Writers}", "1/s", store => AppendAsync(store, Writers, length));
        }

        if (selection.Includes("delay"))
        {
            var delays = await ours.MeasureDelaysAsync(quick ? 200 : 1000);
            results.Add(new("projection.delay.p50.ms", Statistics.Median(delays), "ms"));
            results.Add(new("projection.delay.p99.ms", Statistics.Percentile(delays, 0.99), "ms"));
        }

        return new SuiteResult(results);

        // The sides take turns, and each first round only warms up.
        async Task CompareAsync(string name, string unit, Func<ITicketStore, Task<double>> measureAsync)
        {
            List<(double Ours, double Marten)> rates = [];
            for (var round = 0; round <= Repeats; round++)
            {
                rates.Add((await measureAsync(ours), await measureAsync(marten)));
                Console.WriteLine($"{name}: ours {rates[^1].Ours:0}, Marten {rates[^1].Marten:0} {unit}");
            }

            var ourRate = Statistics.Median(rates.Skip(1).Select(rate => rate.Ours));
            var martenRate = Statistics.Median(rates.Skip(1).Select(rate => rate.Marten));
            results.Add(new($"projection.{name}.rate", ourRate, unit));
            results.Add(new($"projection.{name}.ratio", ourRate / martenRate, "1"));
        }
    }

    private static Task FillAsync(ITicketStore store)
        => Parallel.ForAsync(0, s_tickets.Count, new ParallelOptions { MaxDegreeOfParallelism = 8 }, async (number, _) =>
            await CreateAsync(store, s_tickets[number], s_teams[number % s_teams.Count], EventsPerTicket));

    private static Task CreateAsync(ITicketStore store, string id, string team, int events)
    {
        var logged = Enumerable.Repeat(new TimeLogged(id, team, 1), events - 1);
        return store.CreateAsync(id, [new TicketOpened(id, team), .. logged]);
    }

    /// <summary>Returns the events per second that one reader replays.</summary>
    private static async Task<double> ReplayAsync(ITicketStore store, List<string> ids, int events, TimeSpan length)
    {
        var calls = 0;
        var times = await Round.RunAsync(1, length, async _ =>
        {
            var id = ids[calls++ % ids.Count];
            if (await store.ReplayMinutesAsync(id, events) != events - 1)
            {
                throw new InvalidOperationException($"The replay of the ticket {id} is wrong.");
            }
        });
        var duration = TimeSpan.FromMilliseconds(times.Sum());
        return times.Count * events / duration.TotalSeconds;
    }

    private static async Task<double> BuildAsync(Func<Task<Build>> buildAsync, int rows)
    {
        var build = await buildAsync();
        var minutesPerRow = s_tickets.Count * (EventsPerTicket - 1) / rows;
        if (build.Minutes.Count(minutes => minutes == minutesPerRow) != rows)
        {
            throw new InvalidOperationException("The rows are wrong.");
        }

        return s_tickets.Count * EventsPerTicket / build.Duration.TotalSeconds;
    }

    /// <summary>Returns the appends per second. Each writer has its own tickets.</summary>
    private static async Task<double> AppendAsync(ITicketStore store, int writers, TimeSpan length)
    {
        var before = await SumMinutesAsync(store);
        var calls = new int[writers];
        var ticketsPerWriter = s_tickets.Count / writers;
        var times = await Round.RunAsync(
            writers, length, writer => store.AppendAsync(s_tickets[(writer * ticketsPerWriter) + (calls[writer]++ % ticketsPerWriter)]));
        if (await SumMinutesAsync(store) != before + times.Count)
        {
            throw new InvalidOperationException("The tickets lack appends.");
        }

        return times.Count / length.TotalSeconds;
    }

    private static async Task<int> SumMinutesAsync(ITicketStore store)
    {
        var sum = 0;
        foreach (var id in s_tickets)
        {
            sum += await store.ReadMinutesAsync(id);
        }

        return sum;
    }

    private static async Task<Measurement[]> MeasureBytesAsync(string connectionString)
    {
        var options = RedisConnectionString.Parse(connectionString);
        options.AllowAdmin = true;
        await using var connection = await ConnectionMultiplexer.ConnectAsync(options);
        var database = connection.GetDatabase();
        return
        [
            new("projection.bytes.history", await BytesOfAsync("ticket:history:{default}:t1") / EventsPerTicket, "B/event"),
            new("projection.bytes.published", await BytesPerEntryAsync("events:time-logged:{default}"), "B/event"),
            new("projection.bytes.change", await BytesPerEntryAsync("ticket:changes:{default}"), "B/commit"),
        ];

        async Task<double> BytesOfAsync(string key) => (long)await database.ExecuteAsync("MEMORY", "USAGE", key, "SAMPLES", 0);

        async Task<double> BytesPerEntryAsync(string stream) => await BytesOfAsync(stream) / await database.StreamLengthAsync(stream);
    }
}
