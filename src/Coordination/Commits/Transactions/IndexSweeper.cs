using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Removes the index entries of expired records, because Redis runs no code when a key expires.</summary>
/// <remarks>The sweep only frees memory. Readers already ignore these entries.</remarks>
internal sealed class IndexSweeper(RedisDeployment deployment, RedisStore store, ILogger<IndexSweeper> logger)
    : BackgroundService
{
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(15);

    private static readonly RedisTransactionOptions s_options = new()
    {
        Durability = Durability.Memory,
        EvenIfFull = true,
    };

    public static Task SweepAsync(RedisStore store, DateTimeOffset now, CancellationToken cancellationToken)
        => Task.WhenAll(store.Records.Indexed.Select(type => SweepAsync(store, type, now, cancellationToken)));

    protected override Task ExecuteAsync(CancellationToken stoppingToken)
    {
        return Loop.EveryAsync(s_interval, store.Clock, SweepWhenActiveAsync, Log, stoppingToken);

        async Task SweepWhenActiveAsync()
        {
            await deployment.WaitUntilActiveAsync(stoppingToken).ConfigureAwait(false);
            await SweepAsync(store, store.Clock.GetUtcNow(), stoppingToken).ConfigureAwait(false);
        }
    }

    private static async Task SweepAsync(
        RedisStore store,
        RecordType type,
        DateTimeOffset now,
        CancellationToken cancellationToken)
    {
        var due = ScoreRange.UpTo(now.ToUnixTimeMilliseconds());
        foreach (var key in type.Layout.Tags.Select(type.SweepKeyOf))
        {
            while (await ListDueAsync(key).ConfigureAwait(false) is [_, ..] notes)
            {
                var notesById = notes.ToLookup(note => Memberships.ParseSweepNote(note).Id);
                var batches = new RecordBatches(store.Storage, type, cancellationToken);
                await foreach (var batch in batches.ReadAsync([.. notesById.Select(ofId => ofId.Key)]).ConfigureAwait(false))
                {
                    await store.RunAsync(tx => RemoveAllAsync(tx, batch, notesById), s_options, cancellationToken).ConfigureAwait(false);
                }
            }
        }

        Task RemoveAllAsync(Transaction tx, List<RecordRead> batch, ILookup<string, string> notesById)
        {
            batch.ForEach(read => read.ShareWith(tx));
            var notes = batch.SelectMany(read => notesById[read.Id]);
            return Task.WhenAll(notes.Select(note => RemoveAsync(tx, type, note, now)));
        }

        async Task<string[]> ListDueAsync(string key)
        {
            var entries = await store.Storage.ListAsync(key, due, after: null, count: 100, descending: false, cancellationToken)
                .ConfigureAwait(false);
            return [.. entries.Select(entry => entry.Id)];
        }
    }

    /// <summary>
    /// Removes the index entries of an expired record, unless a new record with the same id needs them. The note comes
    /// from <see cref="Memberships.SweepNoteOf"/>.
    /// </summary>
    private static async Task RemoveAsync(Transaction tx, RecordType type, string note, DateTimeOffset now)
    {
        var (lists, id) = Memberships.ParseSweepNote(note);
        var record = await tx.Records.ReadAsync(type, id).ConfigureAwait(false);
        var current = Memberships.Of(record);
        foreach (var list in lists.Except(current.Lists))
        {
            if (!RecordIndex.IsUniqueList(list) || await tx.Indexes.FindHolderAsync(type, list).ConfigureAwait(false) is null)
            {
                tx.Indexes.RemoveEntry(type, id, list);
            }
        }

        // The record may still exist, because Redis has its own clock. Its note then stays due for counts and for the next sweep.
        double? nextSweep = null;
        if (current.SweepNoteOf(id) == note)
        {
            nextSweep = Math.Max(now.ToUnixTimeMilliseconds() + 1, current.ExpiresAt!.Value);
        }

        tx.Index(type.SweepKeyOf(type.TagOf(id)), note, nextSweep);
    }

    private void Log(Exception e)
    {
        // The connection already logs that Redis is unavailable.
        var level = RedisFailure.IsOutage(e) ? LogLevel.Debug : LogLevel.Warning;
        logger.Log(
            level,
            "Removing expired records from their indexes failed and will be retried: {Reason}",
            e.Message);
    }
}
