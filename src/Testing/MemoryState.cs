using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Testing;

/// <summary>
/// All data of a deployment, behind one lock. Use the collections only inside <see cref="Read"/> or <c>Change</c>.
/// </summary>
/// <remarks>
/// The data contains deadlines instead of timers, and each access first applies those that have passed. A timer could
/// start just after a test has advanced its clock, and would then never fire.
/// </remarks>
internal sealed class MemoryState
{
    private static readonly TimeSpan s_maxSleep = TimeSpan.FromDays(1);

    private readonly Lock _lock = new();
    private readonly SortedDictionary<string, StoredStream> _streams = new(StringComparer.Ordinal);
    private TaskCompletionSource _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public MemoryState(TimeProvider clock, InMemoryRedis settings)
    {
        Settings = settings;
        Clock = clock;
        Leases = new LeaseTable(this);
        _ = Background.Run(FollowClockAsync);
    }

    public TimeProvider Clock { get; }

    /// <summary>Gets the time of the current access.</summary>
    public DateTimeOffset Now { get; private set; }

    /// <summary>Gets the settings with which the test provokes faults.</summary>
    public InMemoryRedis Settings { get; }

    public List<Type> RepliesToLose { get; } = [];

    public Dictionary<string, (StoredValue Stored, DateTimeOffset? ExpiresAt)> Records { get; } = [];

    /// <summary>Gets the keys of the <see cref="Records"/>, in the order of a scan.</summary>
    public RankedSet<string> RecordKeys { get; } = new(StringComparer.Ordinal);

    public Dictionary<string, Dictionary<string, StoredValue>> Hashes { get; } = [];

    /// <summary>Gets the keys of the <see cref="Hashes"/> that expire, by their deadlines.</summary>
    public PriorityQueue<string, DateTimeOffset> ExpiringHashes { get; } = new();

    public Dictionary<string, StoredIndex> Indexes { get; } = [];

    /// <summary>Gets the description of the partitions of each record type and stream.</summary>
    public Dictionary<string, string> Layouts { get; } = [];

    public Dictionary<(string Group, string Key), StoredTenant> Tenants { get; } = [];

    /// <summary>Gets the fairness keys that are paused in each group.</summary>
    public Dictionary<string, HashSet<string>> PausedTenants { get; } = [];

    /// <summary>Gets or sets the number of runs that the queues have handed out.</summary>
    public long RunCount { get; set; }

    public LeaseTable Leases { get; }

    /// <summary>Gets or sets a task that completes when the tokens of all lost leases have been cancelled.</summary>
    public Task Cancellations { get; set; } = Task.CompletedTask;

    /// <summary>Gets the permits in use, by the key and the class of their limit. They have locks of their own.</summary>
    public ConcurrentDictionary<(string Key, Type Limit), UsedPermits> UsedPermits { get; } = new();

    public IEnumerable<StoredStream> Streams => _streams.Values;

    public HashSet<MemorySubscription> Subscriptions { get; } = [];

    /// <summary>Gets the subscriptions that are handling a message.</summary>
    public HashSet<MemorySubscription> ActiveSubscriptions { get; } = [];

    /// <summary>
    /// Gets the event types of each host that has committed. They know the streams and encodings of its events.
    /// </summary>
    public HashSet<EventTypes> Publishers { get; } = [];

    /// <summary>Gets the consumer groups that each service has run.</summary>
    public HashSet<(string Service, KnownGroup Group)> KnownGroups { get; } = [];

    public List<MemoryHost> Hosts { get; } = [];

    public List<MemoryHost> RunningHosts => Read(() => Hosts.FindAll(host => !host.HasStopped));

    /// <summary>Gets a task that completes at the next change.</summary>
    public Task Changed => _changed.Task;

    /// <summary>Gets a description of each handler and job that is running.</summary>
    public IEnumerable<string> Busy
    {
        get
        {
            var channels = ActiveSubscriptions
                .Where(subscription => subscription.IsBusy)
                .Select(subscription => $"the channel {subscription.Type.Name}");
            return Streams
                .SelectMany(stream => stream.Busy)
                .Concat(channels);
        }
    }

    /// <summary>
    /// Gets the next times at which timers fire, retries start, leases or their waits expire, and handlers wake up.
    /// </summary>
    public IEnumerable<DateTimeOffset> Deadlines => Streams
        .SelectMany(stream => stream.Deadlines)
        .Concat(Leases.Deadlines)
        .Concat(ActiveSubscriptions.SelectMany(subscription => subscription.Deadlines));

    public StoredStream StreamOf(string name)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(name);
        if (!_streams.TryGetValue(name, out var stream))
        {
            stream = new StoredStream(this, name);
            _streams.Add(name, stream);
        }

        return stream;
    }

    /// <summary>Returns a stream for a host that inspects it.</summary>
    /// <exception cref="PartitionException">The host does not know the stream's partitions.</exception>
    public StoredStream StreamOf(string name, EventTypes events)
    {
        EnsureLayout(events.StreamOf(name).Layout, store: false);
        return StreamOf(name);
    }

    public StoredValue ValueOf(Address address)
    {
        if (address is HashField field)
        {
            var fields = Hashes.GetValueOrDefault(field.Key) ?? [];
            return fields.GetValueOrDefault(field.Name, StoredValue.Missing);
        }

        if (!Records.TryGetValue(address.Key, out var record) || record.ExpiresAt <= Now)
        {
            return StoredValue.Missing;
        }

        return record.Stored;
    }

    public void Broadcast(ChannelType channel, byte[] payload)
    {
        foreach (var subscription in Subscriptions)
        {
            subscription.Offer(channel, payload);
        }
    }

    public void Set(HashField field, StoredValue value)
    {
        Hashes.TryAdd(field.Key, []);
        Hashes[field.Key][field.Name] = value;
    }

    public void Remove(HashField field)
    {
        if (Hashes.TryGetValue(field.Key, out var fields) && fields.Remove(field.Name) && fields.Count == 0)
        {
            Hashes.Remove(field.Key);
        }
    }

    public void Expire(string key, TimeSpan timeToLive)
    {
        if (ValueOf(key) is { Value: not null } stored)
        {
            Records[key] = (stored, Now + timeToLive);
        }
    }

    public void EnsureLayout(PartitionLayout layout, bool store)
    {
        layout.ThrowIfOther(Layouts.GetValueOrDefault(layout.Name));
        if (store)
        {
            Layouts.TryAdd(layout.Name, layout.Text);
        }
    }

    public T Read<T>(Func<T> read)
    {
        // A nested access must not change the collections that the outer one enumerates.
        var isNested = _lock.IsHeldByCurrentThread;
        lock (_lock)
        {
            if (!isNested)
            {
                UpdateTime();
            }

            return read();
        }
    }

    public T Change<T>(Func<T> change)
    {
        return Read(() =>
        {
            var result = change();
            StartDueWork();
            SignalChange();
            return result;
        });
    }

    public void Change(Action change)
    {
        Change(() =>
        {
            change();
            return true;
        });
    }

    /// <summary>Continues on another thread, so that concurrent callers interleave.</summary>
    /// <remarks>A handler with a pending delay does not yield, because it would then seem to be waiting for the clock.</remarks>
    public ConfiguredTaskAwaitable Yield()
    {
        var keepsThread = RunningWork.Current is { } work
            && work.BelongsTo(this)
            && !_lock.IsHeldByCurrentThread
            && Read(() => work.HasPendingDelay);
        var options = keepsThread ? ConfigureAwaitOptions.None : ConfigureAwaitOptions.ForceYielding;
        return Task.CompletedTask.ConfigureAwait(options);
    }

    /// <summary>Runs a call of a public interface.</summary>
    public async Task<T> CallAsync<T>(Func<T> change, CancellationToken cancellationToken)
    {
        await Yield();
        cancellationToken.ThrowIfCancellationRequested();
        return Change(change);
    }

    private void UpdateTime()
    {
        var now = Clock.GetUtcNow();
        if (now != Now)
        {
            Now = now;
            StartDueWork();
        }
    }

    private void SignalChange()
    {
        var next = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Interlocked.Exchange(ref _changed, next).SetResult();
    }

    private void StartDueWork()
    {
        while (ExpiringHashes.TryPeek(out _, out var deadline) && deadline <= Now)
        {
            Hashes.Remove(ExpiringHashes.Dequeue());
        }

        Leases.Update();
        foreach (var stream in Streams)
        {
            stream.StartDueWork();
        }
    }

    /// <summary>
    /// Applies the deadlines while nothing else accesses the data. Without deadlines, nothing keeps this loop in
    /// memory.
    /// </summary>
    private async Task FollowClockAsync()
    {
        while (true)
        {
            var (changed, now, next) = Read(() => (Changed, Now, NextDeadline()));
            var sleep = Timeout.InfiniteTimeSpan;
            if (next is { } deadline)
            {
                var ticks = Math.Clamp((deadline - now).Ticks, TimeSpan.TicksPerMillisecond, s_maxSleep.Ticks);
                sleep = TimeSpan.FromTicks(ticks);
            }

            var woken = changed.WaitAsync(sleep, Clock);

            // If the clock has jumped since the read, the timer is late by as much.
            if (next is null || Clock.GetUtcNow() - now < TimeSpan.FromMilliseconds(10))
            {
                await woken.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

                // A fake clock fires its timers on any thread that reads it. If that thread holds the lock, Now would
                // never change here.
                await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
            }
        }
    }

    private DateTimeOffset? NextDeadline() => Deadlines.Min(deadline => (DateTimeOffset?)deadline);
}
