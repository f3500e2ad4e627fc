using AspireRedis.Harness;
using AspireRedis.Puppet.Projecting;

namespace AspireRedis.Coordination.Tests.Features.Projections.Support;

/// <summary>Appends random events to tickets, and deletes tickets. Each deletion stores a <see cref="Tally"/> of its history.</summary>
internal sealed class DeskWriters(IRedisStore store, int tickets)
{
    private const int Count = 3;
    private static readonly OrderedIndex<Tally> s_tallies = new("all");
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(60);

    private int _appends;

    public int Appends => Volatile.Read(ref _appends);

    public static void Declare(RedisCoordinationBuilder redis)
        => redis.AddHistories().Partition("tickets", 3).Record<Tally>(record => record.Index(s_tallies));

    /// <summary>Writes to all tickets except t0 while a step runs.</summary>
    public async Task RunDuringAsync(Func<Task> stepAsync, bool deletes)
    {
        using var stop = new CancellationTokenSource();
        var writers = Task.WhenAll(Enumerable.Range(0, Count).Select(number => Task.Run(() => WriteAsync(number, deletes, stop.Token))));
        try
        {
            await UntilAppendsAsync(30);
            await stepAsync();
            await UntilAppendsAsync(30);
        }
        finally
        {
            await stop.CancelAsync();
            await writers;
        }
    }

    public Task UntilAppendsAsync(int count)
    {
        var goal = Appends + count;
        return Eventually.TrueAsync(() => Appends >= goal, "the writers have appended", s_bound);
    }

    /// <summary>Returns the tallies of all deleted histories, by their ids.</summary>
    public async Task<Dictionary<string, Tally>> ReadDeletedAsync() => await store.Query(s_tallies).ToDictionaryAsync();

    private static string AnyTeam() => HelpDesk.Teams[Random.Shared.Next(HelpDesk.Teams.Count)];

    private static object AnyEvent(string id, long version) => (version, Random.Shared.Next(3)) switch
    {
        (0, _) => new TicketOpened(id, AnyTeam()),
        (_, 0) => new TimeLogged(id, AnyTeam(), Random.Shared.Next(1, 60)),
        (_, 1) => new WatchersSet(id, [.. Enumerable.Range(0, Random.Shared.Next(6)).Select(_ => AnyTeam())]),
        _ => new TicketAssigned(id, Random.Shared.Next(2) == 0 ? "ann" : "bob"),
    };

    private async Task WriteAsync(int writer, bool deletes, CancellationToken stop)
    {
        // Each ticket has one writer, so its history cannot be replaced between a read and a deletion.
        var ids = DeskSteps.Ids(tickets).Skip(1).Where((_, number) => number % Count == writer).ToList();

        // The pause limits the length of the histories, which each comparison replays.
        using var pace = new PeriodicTimer(TimeSpan.FromMilliseconds(20));
        while (!stop.IsCancellationRequested && await pace.WaitForNextTickAsync(CancellationToken.None))
        {
            var id = ids[Random.Shared.Next(ids.Count)];
            try
            {
                await AppendAsync(id);
                var deletions = deletes && Random.Shared.Next(5) == 0 ? Random.Shared.Next(1, 4) : 0;
                for (var count = 0; count < deletions; count++)
                {
                    await DeleteAsync(id, appendsFirst: Random.Shared.Next(2) == 0);
                    await AppendAsync(id);
                }

                if (deletions > 0 && Random.Shared.Next(2) == 0)
                {
                    await DeleteAsync(id, appendsFirst: false);
                }
            }
            catch (Exception e) when (e is CoordinationException { IsTransient: true } or VersionConflictException)
            {
                // The replay and the tallies show whether this write exists.
            }
        }
    }

    private async Task AppendAsync(string id)
    {
        await store.TransactAsync(async tx => await tx.AppendAsync<Ticket>(id, AnyEvent(id, await tx.GetVersionAsync<Ticket>(id))));
        Interlocked.Increment(ref _appends);
    }

    private async Task DeleteAsync(string id, bool appendsFirst)
    {
        var events = await store.ReadHistoryAsync<Ticket>(id).Select(entry => entry.Event).ToListAsync();
        object[] appended = appendsFirst ? [AnyEvent(id, events.Count)] : [];
        var tallyId = $"{id}/{Guid.NewGuid()}";
        await store.TransactAsync(async tx =>
        {
            if (await tx.GetVersionAsync<Ticket>(id) is var version && version != events.Count)
            {
                throw new VersionConflictException(events.Count, version);
            }

            await Task.WhenAll(appended.Select(happened => tx.AppendAsync<Ticket>(id, happened)));
            tx.Delete<Ticket>(id);
            tx.Set(tallyId, Tally.Of([.. events, .. appended]));
        });
    }
}
