using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>Replays long histories outside of transactions, where no timeout applies and no lock is held.</summary>
/// <remarks>
/// Concurrent callers share the replay of a record. It continues if they stop waiting, so that a request which is
/// repeated after a timeout need not begin again. Safe for concurrent use.
/// </remarks>
internal sealed class HistoryReplays(IStorage storage, EventTypes events)
{
    private readonly Lock _lock = new();
    private readonly Dictionary<string, Task<Replay>> _running = [];

    /// <summary>Replays all events that a record has. If the earlier replay is still valid, continues after it.</summary>
    public Task<Replay> RunAsync(RecordType type, string id, Replay earlier)
    {
        var key = type.KeyOf(id);
        lock (_lock)
        {
            if (!_running.TryGetValue(key, out var replay))
            {
                replay = Background.Start(() => Task.Run(ReplayAndRemoveAsync)).Observed();
                _running.Add(key, replay);
            }

            return replay;
        }

        async Task<Replay> ReplayAndRemoveAsync()
        {
            try
            {
                return await ReplayAsync(type, id, earlier).ConfigureAwait(false);
            }
            finally
            {
                lock (_lock)
                {
                    _running.Remove(key);
                }
            }
        }
    }

    private async Task<Replay> ReplayAsync(RecordType type, string id, Replay earlier)
    {
        var key = type.KeyOf(id);
        var stored = await storage.ReadAsync(key, CancellationToken.None).ConfigureAwait(false);
        var count = Memberships.Of(StoredRecord.Parse(key, stored.Value)).Version;
        if (count == 0)
        {
            return Replay.None;
        }

        // The stamp comes first. If the history is replaced at any later time, transactions discard this replay.
        var history = new RecordHistory(type, id, events, ReadEventsAsync);
        var stamp = await history.ReadStampAsync(count).ConfigureAwait(false);
        var isValid = await history.BeginsWithAsync(earlier, count).ConfigureAwait(false);
        try
        {
            var folded = await history.FoldAsync(isValid ? earlier : Replay.None, count).ConfigureAwait(false);
            return new Replay(count, stamp) { State = type.Serialize(folded.Value!), IgnoredProperty = folded.IgnoredProperty };
        }
        catch (InvalidDataException e)
        {
            return new Replay(count, stamp) { Failure = e };
        }
    }

    private Task<StoredValue[]> ReadEventsAsync(string key, List<long> versions)
        => storage.ReadFieldsAsync(key, versions, CancellationToken.None);
}
