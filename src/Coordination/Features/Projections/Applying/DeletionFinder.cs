using System.Collections.Concurrent;
using System.Text;

namespace AspireRedis.Coordination;

/// <summary>Finds the deleted histories that a position has not reached, for one call of a <see cref="Projector"/>.</summary>
/// <remarks>Safe for concurrent use.</remarks>
internal sealed class DeletionFinder(IStorage storage, ProjectionSource source, BuildPass pass)
{
    private readonly ConcurrentDictionary<string, FoundDeletion> _byName = [];

    // The latest deletion of each record when this call first looked.
    private readonly ConcurrentDictionary<SourceRecord, string> _latestAtStart = [];

    /// <summary>Follows the deletions of an id back in time, until the position.</summary>
    public async Task<Deletions> FindAsync(SliceStart start)
    {
        var latest = await ReadLatestAsync(start.Record).ConfigureAwait(false);
        var latestAtStart = _latestAtStart.GetOrAdd(start.Record, latest);
        List<FoundDeletion> newestFirst = [];
        var awaited = 0;
        var name = latest;
        var hasMetPosition = false;
        while (!hasMetPosition && name != HistoryPosition.NoDeletion && name != start.Position?.LastDeletion)
        {
            var deletion = await ReadAsync(start.Record, name).ConfigureAwait(false);
            if (deletion is null || !deletion.History.Builds.Contains(pass.Build.Id))
            {
                break;
            }

            var previous = deletion.History.Previous ?? HistoryPosition.NoDeletion;
            if (awaited > 0 || name == latestAtStart || previous == latestAtStart)
            {
                awaited++;
            }

            newestFirst.Add(deletion);
            hasMetPosition = deletion.First.Version == start.Position?.First;
            name = previous;
        }

        // Version 0.2 of the library may have applied a part of these histories, and no event may count twice.
        if (!hasMetPosition && start.Position is { LastDeletion: null })
        {
            return new Deletions(latest, Pending: [], AwaitedCount: 0);
        }

        newestFirst.Reverse();
        return new Deletions(latest, newestFirst, awaited);
    }

    /// <summary>Makes the next search read a deleted history again, because it may have expired since.</summary>
    public void Forget(string name) => _byName.TryRemove(name, out _);

    private async Task<string> ReadLatestAsync(SourceRecord record)
    {
        if (!source.HasSharedRows)
        {
            return HistoryPosition.NoDeletion;
        }

        var stored = await storage.ReadAsync(record.Name.LastDeletionKeyIn(source.Type), pass.CancellationToken).ConfigureAwait(false);
        return stored.Value is { } name ? Encoding.UTF8.GetString(name.Span) : HistoryPosition.NoDeletion;
    }

    /// <summary>Returns null if the history has expired, or lacks its first event.</summary>
    private async Task<FoundDeletion?> ReadAsync(SourceRecord record, string name)
    {
        if (_byName.TryGetValue(name, out var known))
        {
            return known;
        }

        var key = DeletedHistory.KeyOf(source.Type, record.Name, name);
        var request = new FieldRequest([DeletedHistory.Field]) { Stamps = [1] };
        var fields = await storage.ReadFieldsAsync(key, request, pass.CancellationToken).ConfigureAwait(false);
        if (fields is not [{ Value: not null } first, { Value: { } json }])
        {
            return null;
        }

        return _byName.GetOrAdd(name, new FoundDeletion(name, key, DeletedHistory.Parse(json), first));
    }
}

/// <summary>The deletions of one id.</summary>
/// <param name="Latest">The name of the latest deleted history, or <see cref="HistoryPosition.NoDeletion"/>.</param>
/// <param name="Pending">The deleted histories that the position has not reached, oldest first.</param>
/// <param name="AwaitedCount">
/// The number of those that began before the call. It must not wait for the others, or a busy id could keep it running.
/// </param>
internal sealed record Deletions(string Latest, List<FoundDeletion> Pending, int AwaitedCount);

/// <summary>A deleted history with its name, its key and its first event.</summary>
internal sealed record FoundDeletion(string Name, string Key, DeletedHistory History, StoredValue First);
