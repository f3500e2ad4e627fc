using System.Collections.Concurrent;
using System.Globalization;
using System.Text.Json.Nodes;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Finds the folds that have changed without a new version. It replays a sample, and compares the stored states.</summary>
internal sealed class FoldRule(RedisStore store, ILogger logger)
{
    // Each replay can hold a large event.
    private const int ReplaysAtOnce = 4;

    private readonly ConcurrentDictionary<Fact, bool> _equal = new();

    /// <summary>Gets a fact for each type in which this check has found no other state.</summary>
    public IEnumerable<Fact> Facts => _equal.Keys;

    public IEnumerable<Comparison> List(ReleaseContext context) => store.Records.All
        .Where(type => type.Options.Fold is not null)
        .Select(type => new Comparison($"the folds of '{type.Name}'", token => CompareAsync(type, context, token)));

    private static bool AreEqual(JsonNode? one, JsonNode? other)
        => JsonComparison.FindLoss(one, other) is null && JsonComparison.FindLoss(other, one) is null;

    private static JsonNode? JsonOf(RecordType type, object state) => JsonNode.Parse(type.Serialize(state));

    private async Task<IEnumerable<string>> CompareAsync(RecordType type, ReleaseContext context, CancellationToken cancellationToken)
    {
        var fact = new Fact(Fact.Fold, type.Name, type.Options.Version.ToString(CultureInfo.InvariantCulture));
        var differs = await context.Sample
            .ExamineAsync(type, ReplaysAtOnce, record => DiffersAsync(type, record, cancellationToken), cancellationToken)
            .ConfigureAwait(false);
        if (!differs.Contains(true))
        {
            _equal[fact] = true;
            return [];
        }

        var problem = $"The folds of '{type.Name}' compute other states than the stored ones, so old and new results would mix. "
            + $"Add .Version({type.Options.Version + 1}) to Record<{type.Schema.Json.Type.Name}>, which replays the histories.";
        if (context.Facts.Contains(fact))
        {
            return [problem];
        }

        // The states may have differed for a long time, so this release need not be the cause.
        logger.LogWarning("{Problem}", problem);
        return [];
    }

    private async Task<bool> DiffersAsync(RecordType type, SampledRecord record, CancellationToken cancellationToken)
    {
        // A replay can pass the state through JSON after each event.
        var count = Memberships.Of(record.Stored).Version;
        if (count == 0 || type.NeedsReplay(record.Stored) || !record.Budget.TrySpend(count * record.Stored.Json.Length))
        {
            return false;
        }

        try
        {
            var replayed = await ReplayAsync().ConfigureAwait(false);
            if (AreEqual(replayed, JsonOf(type, type.Read(record.Key, record.Stored))))
            {
                return false;
            }

            // No version would help a fold that reads the clock, or draws a random number.
            var isRepeatable = AreEqual(replayed, await ReplayAsync().ConfigureAwait(false));
            return isRepeatable && await record.IsUnchangedAsync(store.Storage, cancellationToken).ConfigureAwait(false);
        }
        catch (InvalidDataException e) when (RecordSample.IsCausedByRecord(e))
        {
            // Newer code may have appended an event or a property that this code does not know. ShapeRule finds changed events.
            return false;
        }

        async Task<JsonNode?> ReplayAsync()
        {
            var history = new RecordHistory(type, record.Id, store.Events, ReadEventsAsync);
            var folded = await history.FoldAsync(Replay.None, count).ConfigureAwait(false);
            return JsonOf(type, folded.ConfirmWith(type, record.Stored));
        }

        async Task<StoredValue[]> ReadEventsAsync(string key, List<long> versions)
        {
            var events = await store.Storage.ReadFieldsAsync(key, versions, cancellationToken).ConfigureAwait(false);
            var bytes = events.Sum(stored => stored.Value?.Length ?? 0);
            if (record.Budget.TrySpend(bytes))
            {
                return events;
            }

            throw new InvalidDataException("The history is too large for the sample.");
        }
    }
}
