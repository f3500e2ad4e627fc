using AspireRedis.Coordination;
using AspireRedis.Coordination.Diagnostics;

namespace AspireRedis.Testing;

/// <inheritdoc cref="IConsumerGroups"/>
internal sealed class MemoryConsumerGroups(MemoryState state, EventTypes events, IMarkStore marks) : IConsumerGroups
{
    public Task<IReadOnlyList<ConsumerGroupStatus>> ListAsync(CancellationToken cancellationToken = default)
        => state.CallAsync<IReadOnlyList<ConsumerGroupStatus>>(() =>
        [
            .. state.Streams.Where(stream => events.Streams.Any(known => known.Name == stream.Name))
                .SelectMany(stream => stream.Groups.Values.Select(group => Describe(stream, group))),
        ], cancellationToken);

    public Task<ConsumerGroupStatus?> DescribeAsync(string stream, string group, CancellationToken cancellationToken = default)
        => state.CallAsync(() => Find(stream, group) is { } found ? Describe(state.StreamOf(stream), found) : null, cancellationToken);

    public Task<bool> CreateAsync(string stream, string group, StartPosition from, CancellationToken cancellationToken = default)
        => state.CallAsync(() => state.StreamOf(stream, events).CreateGroup(group, from), cancellationToken);

    public async Task<bool> DeleteAsync(string stream, string group, CancellationToken cancellationToken = default)
    {
        var exists = await state.CallAsync(() =>
        {
            if (Find(stream, group) is not { } found)
            {
                return false;
            }
            if (found.Consumers.Count > 0)
            {
                throw new NotSupportedException($"The group '{group}' cannot be deleted in memory while it runs. Stop its hosts first.");
            }
            state.StreamOf(stream).Epochs[group] = found.Epoch + 1;
            return state.StreamOf(stream).Groups.Remove(group);
        }, cancellationToken).ConfigureAwait(false);
        await AbandonEarlierEpochsAsync(stream, group, cancellationToken).ConfigureAwait(false);
        return exists;
    }

    public Task<bool> PauseAsync(string stream, string group, CancellationToken cancellationToken = default)
        => state.CallAsync(() => (Find(stream, group)?.IsPaused = true) is not null, cancellationToken);

    public Task<bool> ResumeAsync(string stream, string group, CancellationToken cancellationToken = default) => state.CallAsync(() =>
    {
        var found = Find(stream, group);
        found?.HeldUntil = default;
        if (found is { IsPaused: true })
        {
            found.IsPaused = false;
            foreach (var open in found.Open.Where(open => open.IsPending))
            {
                open.RetryAt = default;
            }
        }
        return found is not null;
    }, cancellationToken);

    public async Task<long> RestartAsync(string stream, string group, StartPosition from, CancellationToken cancellationToken = default)
    {
        var epoch = await state.CallAsync(() =>
        {
            var found = Find(stream, group) ?? throw new InvalidOperationException($"The stream '{stream}' has no group '{group}'.");
            state.StreamOf(stream).Epochs[group] = found.Epoch + 1;
            found.StartAt(from);
            return found.Epoch;
        }, cancellationToken).ConfigureAwait(false);
        await AbandonEarlierEpochsAsync(stream, group, cancellationToken).ConfigureAwait(false);
        return epoch;
    }

    public Task<long> CountScheduledAsync(string stream, CancellationToken cancellationToken = default)
        => state.CallAsync<long>(() => state.StreamOf(stream, events).Timers.Count, cancellationToken);

    public Task<IReadOnlyList<ScheduledEvent>> ListScheduledAsync(
        string stream, int count = 100, CancellationToken cancellationToken = default)
    {
        OptionRange.Check(count, 1, 10_000);
        return state.CallAsync<IReadOnlyList<ScheduledEvent>>(() =>
        [
            .. from timer in state.StreamOf(stream, events).Timers.Take(count)
               let name = timer.Name.Split(':', 2)
               select new ScheduledEvent(name[0], name[1], timer.DueAt),
        ], cancellationToken);
    }

    public Task<ErasedEvents> EraseAsync<TEvent>(Func<TEvent, bool> predicate, CancellationToken cancellationToken = default)
        where TEvent : class
    {
        ArgumentNullException.ThrowIfNull(predicate);
        var type = events.Of(typeof(TEvent));
        return state.CallAsync(() =>
        {
            var stream = state.StreamOf(type.Stream.Name, events);
            var search = new ErasureSearch<TEvent>(type, predicate);
            stream.Timers.ForEach(timer => search.Matches(timer.Fields));
            stream.DeadLetters.ForEach(letter => search.Matches(letter.Entry.Fields));
            var open = stream.Groups.Values.SelectMany(group => group.Open).Select(entry => entry.Entry).ToHashSet();
            var handled = stream.Entries.FindAll(entry => search.Matches(entry.Fields) && !open.Contains(entry)).ToHashSet();
            stream.Entries.RemoveAll(handled.Contains);
            return new ErasedEvents(handled.Count, search.Found - handled.Count);
        }, cancellationToken);
    }

    public Task<IReadOnlyList<KeyBacklog>> ListBacklogsAsync(
        string stream, string group, int count = 10, CancellationToken cancellationToken = default)
    {
        OptionRange.Check(count, 1, 1000);
        return state.CallAsync<IReadOnlyList<KeyBacklog>>(List, cancellationToken);

        List<KeyBacklog> List()
        {
            if (Find(stream, group) is not { } found)
            {
                return [];
            }

            var counts = SortedEntriesOf(found).CountBy(open => open.FairnessKey).ToDictionary();
            var paused = found.Keys.Paused;
            var backlogs = counts.Keys.Union(paused)
                .Select(key => new KeyBacklog(key, counts.GetValueOrDefault(key), paused.Contains(key)));
            return KeyBacklog.Select(backlogs, count);
        }
    }

    public Task<bool> PauseKeyAsync(string stream, string group, string key, CancellationToken cancellationToken = default)
    {
        KeyBacklog.Validate(key);
        return state.CallAsync(() => Find(stream, group)?.Keys.Paused.Add(key) is not null, cancellationToken);
    }

    public Task<bool> ResumeKeyAsync(string stream, string group, string key, CancellationToken cancellationToken = default)
    {
        KeyBacklog.Validate(key);
        return state.CallAsync(Resume, cancellationToken);

        bool Resume()
        {
            var found = Find(stream, group);
            found?.Keys.Resume(key);
            return found is not null;
        }
    }

    public async Task<long> DeleteBacklogAsync(
        string stream, string group, string key, CancellationToken cancellationToken = default)
    {
        KeyBacklog.Validate(key);
        var deleted = await state.CallAsync(Delete, cancellationToken).ConfigureAwait(false);
        foreach (var open in deleted.Where(open => open.IsRepeated))
        {
            var entry = open.Entry;
            var eventId = StreamFields.Find(entry.Fields, StreamFields.RawEventId).ToString();
            var keys = StreamKeys.MarksOf(stream, entry.Key, group, open.Epoch, entry.EventName, eventId);
            await new Marks(marks, keys).ReleaseAsync(Marks.DefaultWindow, CancellationToken.None).ConfigureAwait(false);
        }

        return deleted.Count;

        HashSet<OpenEntry> Delete()
        {
            if (Find(stream, group) is not { } found)
            {
                return [];
            }

            var waiting = SortedEntriesOf(found).Where(open => open.FairnessKey == key && !open.IsRunning).ToHashSet();
            found.Open.RemoveAll(waiting.Contains);
            return waiting;
        }
    }

    // Only a group whose handlers have a fairness key sorts its entries by key.
    private static List<OpenEntry> SortedEntriesOf(StoredGroup group)
        => group.Consumers.Exists(consumer => consumer.IsFair) ? group.Open : [];

    private Task AbandonEarlierEpochsAsync(string stream, string group, CancellationToken cancellationToken)
    {
        var epoch = state.Read(() => state.StreamOf(stream).Epochs.GetValueOrDefault(group));
        var parts = state.Read(() => state.StreamOf(stream).Entries.Select(entry => entry.Key).Distinct().ToList());
        return Task.WhenAll(parts.Select(
            key => Marks.AbandonAllAsync(marks, StreamKeys.MarksOf(stream, key, group, epoch - 1, null, eventId: ""), cancellationToken)));
    }

    private StoredGroup? Find(string stream, string group)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(group);
        return state.StreamOf(stream, events).Groups.GetValueOrDefault(group);
    }

    private ConsumerGroupStatus Describe(StoredStream stream, StoredGroup group)
    {
        var pending = group.Open.FindAll(open => open.IsPending);
        return new(stream.Name, group.Name, group.Open.Count - pending.Count + stream.Timers.Count(timer => timer.DueAt <= state.Now),
            pending.Count, pending.Max(open => (TimeSpan?)(state.Now - StreamFields.AppendedAt(open.Entry.Id))), group.Consumers.Count,
            stream.DeadLetters.Count, SilentFor: null)
        {
            IsPaused = group.IsPaused,
        };
    }
}
