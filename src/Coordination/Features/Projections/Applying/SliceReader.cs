using System.Text;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Reads the events that follow the positions of records.</summary>
/// <remarks>Events never change, so they are read outside the transaction of the rows, and may be in any partition.</remarks>
internal sealed class SliceReader(Projection projection, ProjectionSource source, CancellationToken cancellationToken)
{
    private IStorage Storage => projection.Store.Storage;

    /// <summary>Returns up to <paramref name="maxEvents"/> events of each record. It omits a history that was replaced meanwhile.</summary>
    /// <exception cref="InvalidDataException">An event is missing or unreadable, or a function has failed.</exception>
    public async Task<List<HistorySlice>> ReadAsync(IEnumerable<SourceRecord> records, int maxEvents)
    {
        var slices = await Task.WhenAll(records.Select(record => ReadAsync(record, maxEvents))).ConfigureAwait(false);
        var partitions = slices.GroupBy(slice => slice.Start.Record.Name.TagIn(source.Type));
        var confirmed = await Task.WhenAll(partitions.Select(ConfirmAsync)).ConfigureAwait(false);
        return [.. confirmed.SelectMany(ofPartition => ofPartition)];
    }

    public async Task<SliceStart> ReadStartAsync(SourceRecord record)
    {
        var key = projection.Keys.PositionOf(source.Type, record.Name);
        var stored = await Storage.ReadAsync(key, cancellationToken).ConfigureAwait(false);
        var position = ProjectionJson.Parse<HistoryPosition>(stored);
        var id = record.Id ?? position?.Id;
        id ??= await ReadIdAsync(record).ConfigureAwait(false);
        return new SliceStart(record, id, key, stored, position);
    }

    private async Task<string?> ReadIdAsync(SourceRecord record)
    {
        var stored = await Storage.ReadAsync(record.Name.IdKeyIn(source.Type), cancellationToken).ConfigureAwait(false);
        return stored.Value is { } id ? Encoding.UTF8.GetString(id.Span) : null;
    }

    private async Task<HistorySlice> ReadAsync(SourceRecord record, int maxEvents)
    {
        var start = await ReadStartAsync(record).ConfigureAwait(false);
        if (start.Id is not { } id)
        {
            return Deletion(start, record.Name.IdKeyIn(source.Type));
        }

        var history = RecordHistory.KeyOf(source.Type, id);
        var length = await Storage.CountFieldsAsync(history, cancellationToken).ConfigureAwait(false);
        var applied = start.Position?.First is null ? new HistoryPosition() : start.Position;
        var count = (int)Math.Clamp(length - applied.Count, 0, maxEvents);

        // One command reads the first event, the last applied one, and the next ones. So they all belong to one history.
        List<long> versions = applied.Count == 0 && count > 0 ? [] : [1, Math.Max(1, applied.Count)];
        versions.AddRange(Enumerable.Range(1, count).Select(offset => applied.Count + offset));
        var events = await Storage.ReadFieldsAsync(history, versions, cancellationToken).ConfigureAwait(false);

        var first = events[0];
        if (first.Value is null)
        {
            return Deletion(start, RecordHistory.AddressOf(source.Type, id, 1));
        }

        if (applied.First is not null && applied.First != first.Version)
        {
            // The record was deleted and has begun again. The next slice has its new events.
            var restart = new HistoryPosition(0, id, first.Version, Failure: applied.Failure);
            var evidence = (RecordHistory.AddressOf(source.Type, id, 1), first);
            return new HistorySlice(start, restart, Math.Max(1, length), DeleteOwnRow(start), evidence);
        }

        if (applied.Count > 0 && applied.Last != events[1].Version)
        {
            throw new InvalidDataException("Redis has lost earlier events that the rows already contain. Rebuild the projection.");
        }

        var last = events[^1];
        var end = new HistoryPosition(applied.Count + count, id, first.Version, last.Version);
        if (end.Count < length)
        {
            // Otherwise, a build could finish while this record is still incomplete.
            end = end with { Failure = start.Position?.Failure };
        }

        var changes = Decode(id, applied.Count, events[^count..]);
        return new HistorySlice(start, end, length, changes, (RecordHistory.AddressOf(source.Type, id, Math.Max(1, end.Count)), last));
    }

    private List<RowChange> Decode(string id, long after, StoredValue[] events)
    {
        List<RowChange> changes = [];
        foreach (var (index, stored) in events.Index())
        {
            var entry = RecordHistory.Decode(source.Type, id, after + index + 1, stored, source.EventTypes, isStrict: false);
            if (entry.Event is not UnknownEvent skipped)
            {
                changes.AddRange(source.ChangesOf(id, entry));
            }
            else if (source.IsFirstUncheckedSkip(skipped))
            {
                projection.Logger.LogInformation(
                    "The projection {Projection} skips the events '{Event}' of '{Record}', because it has no function for that name.",
                    projection.Rows.Name, skipped.TypeName, source.Type.Name);
            }
        }

        return changes;
    }

    private HistorySlice Deletion(SliceStart start, string missingKey)
    {
        var end = new HistoryPosition(start.Position?.Count ?? 0);
        return new HistorySlice(start, end, Length: 0, DeleteOwnRow(start), (missingKey, StoredValue.Missing));
    }

    private List<RowChange> DeleteOwnRow(SliceStart start)
    {
        if (!source.HasOwnRows || start.Position is not { Id: { } id, First: not null })
        {
            return [];
        }

        return [new RowChange(id, start.Tag, Version: 0, Apply: _ => null)];
    }

    /// <summary>Returns the slices of one partition whose evidence the replicas have.</summary>
    /// <remarks>The rows may be on another shard. They would keep an event that a failover has removed from its history.</remarks>
    private Task<List<HistorySlice>> ConfirmAsync(IEnumerable<HistorySlice> slices)
    {
        return projection.Store.RunSystemAsync(CheckAsync, options: null, cancellationToken);

        async Task<List<HistorySlice>> CheckAsync(Transaction tx)
        {
            foreach (var (key, value) in slices.Select(slice => slice.Evidence))
            {
                tx.Assume(key, value);
                tx.Prefetch(key);
            }

            List<HistorySlice> confirmed = [];
            foreach (var slice in slices)
            {
                var stored = await tx.ReadStoredAsync(slice.Evidence.Key).ConfigureAwait(false);
                if (stored.Version == slice.Evidence.Value.Version)
                {
                    confirmed.Add(slice);
                }
            }

            return confirmed;
        }
    }
}
