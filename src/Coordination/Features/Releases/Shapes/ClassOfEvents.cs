using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>The class of events, which wait in a stream or as timers, or are part of histories.</summary>
internal sealed class ClassOfEvents(EventType type, RedisStore store, RedisDeployment deployment) : StoredClass
{
    private const int MaxEventsOfState = 200;
    private const int HistoriesAtOnce = 4;

    private static readonly EventState[] s_openStates = [EventState.Waiting, EventState.Pending, EventState.Scheduled];

    /// <summary>Gets the groups of this service that handle the events.</summary>
    public List<string> Groups { get; init; } = [];

    /// <summary>Gets the record types in whose histories this service reads the events.</summary>
    public List<RecordType> Histories { get; init; } = [];

    public bool IsRead => Groups.Count + Histories.Count > 0;

    public override ValueName Name => new(StoredKind.Event, type.Name, type.Stream.Name);

    public override int Version => type.Version;

    public override string NextVersion => $"Version = {Version + 1} and {UpcastFrom(Version)}";

    public override JsonTypeInfo? JsonOf(int version) => type.JsonOf(version);

    public override string UpcastFrom(int version) => $"Upcast<OldClass>({version}, old => ...) to redis.ConfigureEvent<{Type.Name}>";

    // A service that only publishes never reads an earlier version.
    public override Task<bool> MayMeetAsync(int version, CancellationToken cancellationToken)
        => Task.FromResult(version == Version || IsRead);

    public override async Task<List<Legibility>> SampleAsync(RecordSample sample, CancellationToken cancellationToken)
    {
        List<Legibility> readings = [];
        foreach (var history in Histories)
        {
            var ofRecords = await sample
                .ExamineAsync(history, HistoriesAtOnce, record => ReadHistoryAsync(history, record, cancellationToken), cancellationToken)
                .ConfigureAwait(false);
            readings.AddRange(ofRecords.SelectMany(ofRecord => ofRecord));
        }

        // Without a group, all entries count as waiting.
        string?[] groups = IsRead ? [.. Groups] : [null];
        foreach (var group in groups)
        {
            foreach (var state in s_openStates)
            {
                readings.AddRange(await ReadAsync(group, state, cancellationToken).ToListAsync(cancellationToken).ConfigureAwait(false));
            }
        }

        // A group without a backlog must still read what the publisher sends next. Its latest event shows that.
        if (Groups is [var first, ..] && readings.TrueForAll(reading => reading == Legibility.Irrelevant))
        {
            var latest = ReadAsync(first, EventState.Done, cancellationToken).Where(reading => reading != Legibility.Irrelevant).Take(1);
            readings.AddRange(await latest.ToListAsync(cancellationToken).ConfigureAwait(false));
        }

        return readings;
    }

    private async IAsyncEnumerable<Legibility> ReadAsync(
        string? group, EventState state, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var browser = new EventBrowser(deployment, store.Events.With([type.Stream]));
        var budget = new SampleBudget();
        var query = new EventQuery(type.Stream.Name, group, state, Cursor: null) { IsWhole = true };
        await foreach (var row in browser.ReadAsync(query, cancellationToken).Take(MaxEventsOfState).ConfigureAwait(false))
        {
            if (row.Event is { } stored)
            {
                yield return Read([.. stored.Fields.Select(pair => new NameValueEntry(pair.Key, pair.Value))]);
            }

            if (!budget.TrySpend(row.Size))
            {
                yield break;
            }
        }
    }

    private async Task<List<Legibility>> ReadHistoryAsync(RecordType history, SampledRecord record, CancellationToken cancellationToken)
    {
        var count = (int)Math.Min(Memberships.Of(record.Stored).Version, RecordHistory.EventsPerRead);
        if (count == 0 || record.Budget.HasRefused)
        {
            return [];
        }

        List<long> versions = [.. Enumerable.Range(1, count).Select(version => (long)version)];
        var key = RecordHistory.KeyOf(history, record.Id);
        var events = await store.Storage.ReadFieldsAsync(key, versions, cancellationToken).ConfigureAwait(false);
        record.Budget.TrySpend(events.Sum(stored => stored.Value?.Length ?? 0));
        try
        {
            return [.. events.Select((stored, index) => Read(new EncodedEvent(history, record.Id, index + 1, stored).Fields))];
        }
        catch (JsonException)
        {
            // The history was deleted meanwhile, or is damaged. That must not stop a release.
            return [];
        }
    }

    private Legibility Read(NameValueEntry[] fields)
    {
        if (type.Stream.EventNameOf(fields) != type.Name)
        {
            return Legibility.Irrelevant;
        }

        try
        {
            var unknown = new UnknownFields();
            type.Decode(fields, unknown);
            return unknown.First is null ? Legibility.Whole : Legibility.Partial;
        }
        catch (StreamDecodeException e)
        {
            return e.UnknownFormat?.Version > Version ? Legibility.Irrelevant : Legibility.Failed;
        }
    }
}
