using System.Diagnostics;
using System.Text;

namespace AspireRedis.Coordination;

/// <summary>Deletes the histories of the records that one transaction deletes, and reports each changed history to projections.</summary>
internal sealed class TransactionHistories(Transaction tx)
{
    /// <summary>Starts the reads that <see cref="CompleteAsync"/> needs.</summary>
    public void Prefetch(RecordWrite write)
    {
        if (write.Json is null && write.Type.Options.Fold is not null)
        {
            tx.Prefetch(KeepingBuildsKeyOf(write));
            tx.Prefetch(HistoryChange.Of(write.Id).LastDeletionKeyIn(write.Type));
        }
    }

    /// <summary>Adds the changes that follow from the last write of a record.</summary>
    /// <param name="write">The write.</param>
    /// <param name="earlierVersion">The number of events before this transaction.</param>
    /// <exception cref="InvalidOperationException">The write changes a record with a history, but has no event.</exception>
    public async ValueTask CompleteAsync(RecordWrite write, long earlierVersion)
    {
        if (write.Json is null)
        {
            await DeleteAsync(write, earlierVersion).ConfigureAwait(false);
            return;
        }

        if (write.HistoryVersion == earlierVersion)
        {
            return;
        }

        if (write.HistoryVersion == 0)
        {
            throw new InvalidOperationException($"'{write.Key}' has a history, so only AppendAsync may change it.");
        }

        var change = HistoryChange.Of(write.Id);
        if (earlierVersion == 0)
        {
            tx.Write(change.IdKeyIn(write.Type), Encoding.UTF8.GetBytes(write.Id));
        }

        Report(write, change);
    }

    private static string KeepingBuildsKeyOf(RecordWrite write) => KeepingBuilds.KeyOf(write.Type.Name, write.Type.TagOf(write.Id));

    private async Task DeleteAsync(RecordWrite write, long earlierVersion)
    {
        if (earlierVersion == 0 && write.Type.Options.Fold is null)
        {
            return;
        }

        // The transaction may have appended events before it deleted the record.
        var key = RecordHistory.KeyOf(write.Type, write.Id);
        var length = earlierVersion;
        while (tx.Commit.Writes.ContainsKey(RecordHistory.AddressIn(key, length + 1)))
        {
            length++;
        }

        if (length == 0)
        {
            tx.Write(key, value: null);
            return;
        }

        var change = HistoryChange.Of(write.Id) with { DeletedEvents = length };
        var builds = KeepingBuilds.Parse(await tx.ReadStoredAsync(KeepingBuildsKeyOf(write)).ConfigureAwait(false));
        if (builds.Count == 0)
        {
            tx.Write(key, value: null);
        }
        else
        {
            change = change with { KeptAs = await KeepAsync(write, change, [.. builds.Values]).ConfigureAwait(false) };
            var copyKey = KeepingBuilds.AtLastDeletionOf(KeepingBuildsKeyOf(write));
            WriteForProjections(copyKey, KeepingBuilds.ToBytes(builds)!, timeToLive: null);
        }

        tx.Write(change.IdKeyIn(write.Type), value: null);
        Report(write, change);
    }

    /// <summary>Turns a history into a <see cref="DeletedHistory"/>, and returns its name.</summary>
    private async Task<string> KeepAsync(RecordWrite write, HistoryChange deletion, string[] builds)
    {
        var latestKey = deletion.LastDeletionKeyIn(write.Type);
        var latest = await tx.ReadAsync(latestKey).ConfigureAwait(false);
        var previous = latest is { } text ? Encoding.UTF8.GetString(text.Span) : null;
        var history = new DeletedHistory(write.Id, deletion.DeletedEvents, builds, previous);

        var name = $"{Guid.NewGuid():N}";
        var key = RecordHistory.KeyOf(write.Type, write.Id);
        WriteForProjections(RecordHistory.AddressIn(key, DeletedHistory.Field), history.ToBytes(), timeToLive: null);
        WriteForProjections(latestKey, Encoding.UTF8.GetBytes(name), DeletedHistory.RetentionPeriod);

        var target = DeletedHistory.KeyOf(write.Type, deletion, name);
        tx.Add(new Change.Move(key, target, DeletedHistory.RetentionPeriod) { ReportsDeletion = true });
        return name;
    }

    private void WriteForProjections(Address address, byte[] value, TimeSpan? timeToLive)
    {
        tx.Write(address, value, timeToLive);
        tx.Commit.Writes[address] = tx.Commit.Writes[address] with { ReportsDeletion = true };
    }

    /// <summary>Appends an entry to the <see cref="ChangeStream"/>.</summary>
    private void Report(RecordWrite write, HistoryChange change)
    {
        var type = ChangeStream.EventTypeOf(write.Type, tx.Store.Events);
        tx.Store.Events.NotePublish(type.Stream);
        var fields = type.Encode(change, $"{Guid.NewGuid():N}", tx.Store.Clock.GetUtcNow(), headers: null, Activity.Current);
        tx.Add(new Change.Append(type.PartOf(write.Id).Key, fields) { ReportsDeletion = write.Json is null }, type.Stream.Layout);
    }
}
