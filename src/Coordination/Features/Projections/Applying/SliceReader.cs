using System.Text;

namespace AspireRedis.Coordination;

/// <summary>Reads the events that follow the positions of records, for one call of a <see cref="Projector"/>.</summary>
/// <remarks>Events never change, so they are read outside the transaction of the rows, and may be in any partition.</remarks>
internal sealed class SliceReader(Projection projection, ProjectionSource source, BuildPass pass)
{
    // The length of a slice after which the call must go on, because later histories may follow.
    private const long Unfinished = long.MaxValue;

    private const int MaxHistoriesPerRound = 100;

    private readonly DeletionFinder _deletions = new(projection.Store.Storage, source, pass);

    private IStorage Storage => projection.Store.Storage;

    /// <summary>Returns the next events of each record, within its share of a limit. Omits a history that was replaced meanwhile.</summary>
    /// <remarks>A record can have a slice for each of several deleted histories. Each begins where the previous one ends.</remarks>
    /// <exception cref="InvalidDataException">An event is missing or unreadable, or a function has failed.</exception>
    public async Task<List<HistorySlice>> ReadAsync(List<SourceRecord> records, ReadLimit limit)
    {
        var share = limit.DivideBy(records.Count);
        var slices = await Task.WhenAll(records.Select(record => ReadAsync(record, share))).ConfigureAwait(false);
        var partitions = slices.SelectMany(ofRecord => ofRecord).GroupBy(slice => slice.Start.Record.Name.TagIn(source.Type));
        var confirmed = await Task.WhenAll(partitions.Select(ConfirmAsync)).ConfigureAwait(false);
        return [.. confirmed.SelectMany(ofPartition => ofPartition)];
    }

    public async Task<SliceStart> ReadStartAsync(SourceRecord record)
    {
        var key = projection.Keys.PositionOf(source.Type, record.Name);
        var stored = await Storage.ReadAsync(key, pass.CancellationToken).ConfigureAwait(false);
        var position = ProjectionJson.Parse<HistoryPosition>(stored);
        var id = record.Id ?? position?.Id;
        id ??= await ReadIdAsync(record).ConfigureAwait(false);
        return new SliceStart(record, id, key, stored, position);
    }

    private async Task<string?> ReadIdAsync(SourceRecord record)
    {
        var stored = await Storage.ReadAsync(record.Name.IdKeyIn(source.Type), pass.CancellationToken).ConfigureAwait(false);
        return stored.Value is { } id ? Encoding.UTF8.GetString(id.Span) : null;
    }

    private async Task<List<HistorySlice>> ReadAsync(SourceRecord record, ReadLimit limit)
    {
        var start = await ReadStartAsync(record).ConfigureAwait(false);
        if (await ContinueDeletedAsync(start, limit).ConfigureAwait(false) is { } ofDeleted)
        {
            return [ofDeleted];
        }

        var current = await ReadCurrentAsync(start, limit).ConfigureAwait(false);
        if (current is not null && start.Position is { DeletedLength: null } position && position.First == current.First.Version)
        {
            return [Continue(start, position, current)];
        }

        // This read comes after that of the current history. So the position never reaches that history before an earlier one.
        var deletions = await _deletions.FindAsync(start).ConfigureAwait(false);
        if (deletions.Pending is [])
        {
            return [current is null ? Leave(start, deletions.Latest) : EnterCurrent(start, current, deletions.Latest)];
        }

        // Fewer histories get larger shares of the bytes.
        for (var count = CountWholeHistories(deletions, limit); count > 1; count /= 4)
        {
            var slices = await PassDeletedAsync(start, deletions.Pending[..count], limit).ConfigureAwait(false);
            if (slices.Count > count / 4)
            {
                return slices;
            }
        }

        return [EnterDeleted(start, deletions.Pending[0], isAwaited: deletions.AwaitedCount > 0)];
    }

    /// <summary>Returns the number of deleted histories whose events all fit into one round.</summary>
    private static int CountWholeHistories(Deletions deletions, ReadLimit limit)
    {
        var maxCount = Math.Min(deletions.AwaitedCount, MaxHistoriesPerRound);
        var events = 0L;
        for (var count = 0; count < maxCount; count++)
        {
            events += deletions.Pending[count].History.Length;
            if (events > limit.Events)
            {
                return count;
            }
        }

        return maxCount;
    }

    /// <summary>Reads deleted histories together, and returns a slice for each, until one has expired or exceeds its share.</summary>
    /// <remarks>With a round for each history, the rows could not keep up with an id that is deleted and created again.</remarks>
    private async Task<List<HistorySlice>> PassDeletedAsync(SliceStart start, List<FoundDeletion> histories, ReadLimit limit)
    {
        var share = new ReadLimit(limit.Events, limit.Bytes / histories.Count);
        var windows = await Task.WhenAll(histories.Select(ReadRestAsync)).ConfigureAwait(false);

        List<HistorySlice> slices = [];
        var next = start;
        foreach (var (deleted, window) in histories.Zip(windows))
        {
            var entered = EnterDeleted(next, deleted, isAwaited: true);
            if (window is null || window.Next.Length < entered.End.WaitingDeletedEvents)
            {
                break;
            }

            var slice = Continue(next, entered.End, window with { Length = Unfinished });
            slices.Add(slice with { Changes = entered.Changes });

            // All slices keep the stored value of the position, so one commit applies all of them or none.
            next = next with { Position = slice.End };
        }

        return slices;

        Task<HistoryWindow?> ReadRestAsync(FoundDeletion deleted)
        {
            var applied = start.Position is { } position && position.First == deleted.First.Version ? position.Count : 0;
            return ReadWindowAsync(deleted.Key, deleted.History.Length, applied, share);
        }
    }

    /// <summary>Returns null unless the position is in a deleted history that has further events, and has not expired.</summary>
    private async Task<HistorySlice?> ContinueDeletedAsync(SliceStart start, ReadLimit limit)
    {
        if (start.Position is not { WaitingDeletedEvents: > 0, DeletedLength: { } length } position)
        {
            return null;
        }

        var key = DeletedHistory.KeyOf(source.Type, start.Record.Name, position.LastDeletion!);
        var window = await ReadWindowAsync(key, length, position.Count, limit).ConfigureAwait(false);
        return window is null ? null : Continue(start, position, window with { Length = Unfinished });
    }

    private async Task<HistoryWindow?> ReadCurrentAsync(SliceStart start, ReadLimit limit)
    {
        if (start.Id is null)
        {
            return null;
        }

        var key = RecordHistory.KeyOf(source.Type, start.Id);
        var length = await Storage.CountFieldsAsync(key, pass.CancellationToken).ConfigureAwait(false);
        var applied = start.Position?.First is null ? 0 : start.Position.Count;
        return await ReadWindowAsync(key, length, applied, limit).ConfigureAwait(false);
    }

    /// <summary>Returns null if the history does not exist. One command reads all events, so they belong to one history.</summary>
    private async Task<HistoryWindow?> ReadWindowAsync(string key, long length, long applied, ReadLimit limit)
    {
        var count = (int)Math.Clamp(length - applied, 0, limit.Events);
        var next = Enumerable.Range(1, count).Select(offset => applied + offset);
        List<long> stamps = applied > 1 ? [1, applied] : [1];
        var request = new FieldRequest([.. next]) { Stamps = stamps, MaxBytes = limit.Bytes, MinValues = limit.MinEvents };
        var values = await Storage.ReadFieldsAsync(key, request, pass.CancellationToken).ConfigureAwait(false);
        if (values[0].Value is null)
        {
            return null;
        }

        var events = values[stamps.Count..];
        return new HistoryWindow(key, length, values[0], values[stamps.Count - 1], events)
        {
            IsNextEventTooLarge = count > 0 && events is [],
        };
    }

    private HistorySlice Continue(SliceStart start, HistoryPosition applied, HistoryWindow window)
    {
        if (applied.Count > 0 && applied.Last != window.LastApplied.Version)
        {
            throw new InvalidDataException("Redis has lost earlier events that the rows already contain. Rebuild the projection.");
        }

        var last = window.Next.LastOrDefault(window.LastApplied);
        var end = applied with { Count = applied.Count + window.Next.Length, Last = last.Version };

        // The failure stays until the end. Otherwise, a build could finish while this record is still incomplete.
        if (end.Count >= window.Length)
        {
            end = end with { Failure = null };
        }

        var evidence = (RecordHistory.AddressIn(window.Key, Math.Max(1, end.Count)), last);
        var events = window.Next.Select((stored, index) => new EncodedEvent(source.Type, end.Id!, applied.Count + index + 1, stored));
        return new HistorySlice(start, end, window.Length, evidence)
        {
            Events = [.. events],
            IsNextEventTooLarge = window.IsNextEventTooLarge,
        };
    }

    /// <summary>Moves the position into a deleted history. The next slice has its events.</summary>
    private HistorySlice EnterDeleted(SliceStart start, FoundDeletion deleted, bool isAwaited)
    {
        var applied = start.Position;
        if (applied?.First != deleted.First.Version)
        {
            applied = new HistoryPosition(0, deleted.History.Id, deleted.First.Version, Failure: applied?.Failure);
        }

        var end = applied with { LastDeletion = deleted.Name, DeletedLength = deleted.History.Length };
        var evidence = (RecordHistory.AddressIn(deleted.Key, 1), deleted.First);
        return new HistorySlice(start, end, isAwaited ? Unfinished : 0, evidence) { Changes = DeleteOwnRow(start) };
    }

    private HistorySlice EnterCurrent(SliceStart start, HistoryWindow window, string lastDeletion)
    {
        var beginning = new HistoryPosition(0, start.Id, window.First.Version, Failure: start.Position?.Failure)
        {
            LastDeletion = lastDeletion,
        };
        if (start.Position?.First is null)
        {
            return Continue(start, beginning, window);
        }

        // The record was deleted and has begun again. The next slice has its new events.
        var evidence = (RecordHistory.AddressIn(window.Key, 1), window.First);
        return new HistorySlice(start, beginning, Math.Max(1, window.Length), evidence) { Changes = DeleteOwnRow(start) };
    }

    /// <summary>Ends the position of a record that no longer exists.</summary>
    private HistorySlice Leave(SliceStart start, string lastDeletion)
    {
        var end = new HistoryPosition(start.Position?.Count ?? 0) { LastDeletion = lastDeletion };
        Address missingKey = start.Id is null ? start.Record.Name.IdKeyIn(source.Type) : RecordHistory.AddressOf(source.Type, start.Id, 1);
        return new HistorySlice(start, end, Length: 0, (missingKey, StoredValue.Missing)) { Changes = DeleteOwnRow(start) };
    }

    private List<RowChange> DeleteOwnRow(SliceStart start)
    {
        if (!source.HasOwnRows || start.Position is not { Id: { } id, First: not null })
        {
            return [];
        }

        return [new RowChange(id, start.Tag, Version: 0, Apply: _ => null)];
    }

    /// <summary>Returns the slices of one partition whose evidence the replicas have, with the changes that their events cause.</summary>
    /// <remarks>The rows may be on another shard. They would keep an event that a failover has removed from its history.</remarks>
    private Task<List<HistorySlice>> ConfirmAsync(IEnumerable<HistorySlice> slices)
    {
        return projection.Store.RunSystemAsync(CheckAsync, options: null, pass.CancellationToken);

        async Task<List<HistorySlice>> CheckAsync(Transaction tx)
        {
            foreach (var (key, value) in slices.Select(slice => slice.Evidence))
            {
                tx.Assume(key, value);
                tx.Prefetch(key);
            }

            // The timeout can end the wait for a function that hangs only if that runs on another thread.
            await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);

            List<HistorySlice> confirmed = [];
            foreach (var ofRecord in slices.GroupBy(slice => slice.Start.Record))
            {
                foreach (var slice in ofRecord)
                {
                    var stored = await tx.ReadStoredAsync(slice.Evidence.Key).ConfigureAwait(false);
                    if (stored.Version != slice.Evidence.Value.Version)
                    {
                        _deletions.Forget(slice.End.LastDeletion ?? HistoryPosition.NoDeletion);

                        // The later slices of the record build on this one.
                        break;
                    }

                    confirmed.Add(slice with { Changes = [.. slice.Changes, .. ChangesOf(slice)] });
                }
            }

            return confirmed;
        }
    }

    private IEnumerable<RowChange> ChangesOf(HistorySlice slice)
    {
        var isDeleted = slice.End.DeletedLength is not null;
        return slice.Events.SelectMany(encoded => source.Functions.ChangesOf(encoded, pass.Build.Phase, isDeleted));
    }

    /// <summary>A part of a history, as it was at one moment.</summary>
    /// <param name="Key">The key of the history.</param>
    /// <param name="Length">The number of its events.</param>
    /// <param name="First">The first event, which identifies the history.</param>
    /// <param name="LastApplied">The last event that the position counts; the first event if it counts none.</param>
    /// <param name="Next">The events that follow the position.</param>
    private sealed record HistoryWindow(string Key, long Length, StoredValue First, StoredValue LastApplied, StoredValue[] Next)
    {
        public bool IsNextEventTooLarge { get; init; }
    }
}
