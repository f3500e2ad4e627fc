using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Testing;

/// <inheritdoc cref="IConsumerGroups"/>
internal sealed class MemoryConsumerGroups(MemoryState state, EventTypes events) : IBackendGroups
{
    public Task<IReadOnlyList<ConsumerGroupStatus>> ListAsync(CancellationToken cancellationToken = default)
    {
        return state.CallAsync(List, cancellationToken);

        IReadOnlyList<ConsumerGroupStatus> List()
        {
            var names = events.Streams.Select(stream => stream.Name).ToHashSet();
            return state.Streams
                .Where(stream => names.Contains(stream.Name))
                .SelectMany(stream => stream.Groups.Values, Describe)
                .ToList();
        }
    }

    public Task<ConsumerGroupStatus?> DescribeAsync(
        string stream,
        string group,
        CancellationToken cancellationToken = default)
    {
        return state.CallAsync(() => DescribeIfFound(stream, group), cancellationToken);
    }

    /// <inheritdoc cref="IBackend.SampleGroupsAsync"/>
    public Task<IReadOnlyList<ConsumerGroupStatus>> DescribeAllAsync(
        string stream,
        IEnumerable<string> groups,
        CancellationToken cancellationToken)
    {
        var statuses = groups.Select(group => DescribeIfFound(stream, group)).OfType<ConsumerGroupStatus>();
        return state.CallAsync<IReadOnlyList<ConsumerGroupStatus>>(() => [.. statuses], cancellationToken);
    }

    public Task<bool> CreateAsync(
        string stream,
        string group,
        StartPosition from,
        CancellationToken cancellationToken = default)
    {
        return state.CallAsync(() => state.StreamOf(stream, events).CreateGroup(group, from), cancellationToken);
    }

    public Task<bool> DeleteAsync(string stream, string group, CancellationToken cancellationToken = default)
    {
        return ChangeIfFoundAsync(stream, group, Delete, cancellationToken);

        void Delete(StoredGroup found)
        {
            var stored = state.StreamOf(stream);
            stored.Generations[group] = found.Generation + 1;
            if (found.Consumers.Count == 0)
            {
                stored.Groups.Remove(group);
                return;
            }

            // As in Redis, a running instance creates the group again.
            found.Resume();
            found.StartAt(StartPosition.Beginning);
        }
    }

    public Task<long> ReadGenerationAsync(string stream, string group, CancellationToken cancellationToken)
    {
        return state.CallAsync(() => state.StreamOf(stream).Generations.GetValueOrDefault(group), cancellationToken);
    }

    public Task<bool> PauseAsync(string stream, string group, CancellationToken cancellationToken = default)
    {
        return ChangeIfFoundAsync(stream, group, found => found.IsPaused = true, cancellationToken);
    }

    public Task<bool> ResumeAsync(string stream, string group, CancellationToken cancellationToken = default)
    {
        return ChangeIfFoundAsync(stream, group, found => found.Resume(), cancellationToken);
    }

    public Task<long> RestartAsync(
        string stream,
        string group,
        StartPosition from,
        CancellationToken cancellationToken = default)
    {
        return state.CallAsync(Restart, cancellationToken);

        long Restart()
        {
            var found = Find(stream, group);
            if (found is null)
            {
                throw new InvalidOperationException($"The stream '{stream}' has no group '{group}'.");
            }

            state.StreamOf(stream).Generations[group] = found.Generation + 1;
            found.StartAt(from);
            DeleteReplayedLetters(state.StreamOf(stream).DeadLetters, found);
            return found.Generation;
        }
    }

    public Task<long> CountScheduledAsync(string stream, CancellationToken cancellationToken = default)
    {
        return state.CallAsync<long>(() => state.StreamOf(stream, events).Timers.Count, cancellationToken);
    }

    public Task<ErasedEvents> EraseAsync<TEvent>(
        Func<TEvent, bool> predicate,
        CancellationToken cancellationToken = default)
        where TEvent : class
    {
        ArgumentNullException.ThrowIfNull(predicate);
        var type = events.Of(typeof(TEvent));
        return state.CallAsync(Erase, cancellationToken);

        ErasedEvents Erase()
        {
            var stream = state.StreamOf(type.Stream.Name, events);
            var search = new ErasureSearch<TEvent>(type, predicate);

            // Timers and dead letters are not erased, but the search counts them as remaining.
            foreach (var timer in stream.Timers)
            {
                search.Matches(timer.Fields);
            }

            foreach (var letter in stream.DeadLetters.All)
            {
                search.Matches(letter.Entry.Fields);
            }

            var unfinished = stream.Groups.Values
                .SelectMany(group => group.Open.All)
                .Select(open => open.Entry)
                .ToHashSet();
            var handled = stream.Entries
                .Where(entry => search.Matches(entry.Fields) && !unfinished.Contains(entry))
                .ToHashSet();
            stream.Entries.RemoveAll(handled.Contains);
            return new ErasedEvents(handled.Count, search.Found - handled.Count);
        }
    }

    public Task<IReadOnlyList<KeyBacklog>> ListBacklogsAsync(
        string stream,
        string group,
        int count = 10,
        CancellationToken cancellationToken = default)
    {
        OptionRange.Check(count, 1, 1000);
        return state.CallAsync<IReadOnlyList<KeyBacklog>>(List, cancellationToken);

        List<KeyBacklog> List()
        {
            if (Find(stream, group) is not { } found)
            {
                return [];
            }

            var paused = found.PausedTenants;
            var backlogs = found.Open.Tenants.Take(count).Union(paused)
                .Select(key => new KeyBacklog(key, found.Open.CountOf(key), paused.Contains(key)));
            return KeyBacklog.Select(backlogs, count);
        }
    }

    public Task<bool> PauseKeyAsync(
        string stream,
        string group,
        string key,
        CancellationToken cancellationToken = default)
    {
        FairnessKeys.Validate(key);
        return ChangeIfFoundAsync(stream, group, found => found.PauseTenant(key), cancellationToken);
    }

    public Task<bool> ResumeKeyAsync(
        string stream,
        string group,
        string key,
        CancellationToken cancellationToken = default)
    {
        FairnessKeys.Validate(key);
        return ChangeIfFoundAsync(stream, group, found => found.ResumeTenant(key), cancellationToken);
    }

    public Task<long> DeleteBacklogAsync(
        string stream,
        string group,
        string key,
        CancellationToken cancellationToken = default)
    {
        FairnessKeys.Validate(key);
        return state.CallAsync(Delete, cancellationToken);

        long Delete()
        {
            var found = Find(stream, group);
            return found?.Open.RemoveWaiting(key) ?? 0;
        }
    }

    private static void DeleteReplayedLetters(StoredDeadLetters letters, StoredGroup restarted)
    {
        // A dead letter may have more fields than the entry that it comes from.
        var replayed = restarted.Open.All.Select(open => (open.Entry.Key, open.Entry.Id)).ToHashSet();
        foreach (var dead in letters.All.ToList())
        {
            if (dead.Letter.Group == restarted.Name && replayed.Contains((dead.Entry.Key, dead.Entry.Id)))
            {
                letters.Take(dead.Letter.Id);
            }
        }
    }

    /// <returns>true if the group exists; otherwise, false.</returns>
    private Task<bool> ChangeIfFoundAsync(
        string stream,
        string group,
        Action<StoredGroup> change,
        CancellationToken cancellationToken)
    {
        return state.CallAsync(Change, cancellationToken);

        bool Change()
        {
            if (Find(stream, group) is not { } found)
            {
                return false;
            }

            change(found);
            return true;
        }
    }

    private ConsumerGroupStatus? DescribeIfFound(string stream, string group)
    {
        var found = Find(stream, group);
        return found is null ? null : Describe(state.StreamOf(stream), found);
    }

    private StoredGroup? Find(string stream, string group)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(group);
        return state.StreamOf(stream, events).Groups.GetValueOrDefault(group);
    }

    private ConsumerGroupStatus Describe(StoredStream stream, StoredGroup group)
    {
        var pending = group.Open.PendingCount;
        var lag = group.Open.Count - pending + stream.Timers.CountDue(state.Now);
        var oldestPendingAge = state.Now - group.Open.OldestPending?.AppendedAt;

        return new ConsumerGroupStatus(
            stream.Name,
            group.Name,
            lag,
            pending,
            oldestPendingAge,
            group.Consumers.Count,
            stream.DeadLetters.Count,
            SilentFor: null)
        {
            IsPaused = group.IsPaused,
            HeldFor = group.HeldUntil > state.Now ? group.HeldUntil - state.Now : null,
            RestPeriod = ChangeStream.RestPeriodOf(stream.Name, group.Name),
        };
    }
}
