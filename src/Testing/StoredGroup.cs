using AspireRedis.Coordination;
using AspireRedis.Coordination.Queue;

namespace AspireRedis.Testing;

/// <summary>The state of a tenant, which all streams of a group share.</summary>
/// <remarks>Call <see cref="StoredGroup.ReorderTenant"/> after a change of its delay or its turn.</remarks>
internal sealed class StoredTenant
{
    public DateTimeOffset HeldUntil { get; set; }

    public int Running { get; set; }

    /// <summary>Gets or sets the number of the tenant's last run.</summary>
    public long LastTurn { get; set; }
}

/// <summary>The queue of a group in one stream. Use it only under the lock of <see cref="MemoryState"/>.</summary>
internal sealed class StoredGroup(MemoryState state, StoredStream stream, string name)
{
    public string Name => name;

    public long Generation => stream.Generations.GetValueOrDefault(name);

    public bool IsPaused { get; set; }

    /// <summary>Gets or sets the time until which a handler has asked the whole group to wait.</summary>
    public DateTimeOffset HeldUntil { get; set; }

    /// <summary>Gets the unfinished entries.</summary>
    public OpenEntries Open => field ??= new OpenEntries(state, this);

    /// <summary>Gets the time until which the events of each unknown format wait.</summary>
    public Dictionary<EventFormat, DateTimeOffset> UnknownFormats { get; } = [];

    /// <summary>Gets the tenants whose next run in a partition begins with a retry.</summary>
    public HashSet<(string Partition, string Tenant)> RetryTurns { get; } = [];

    public HashSet<string> PausedTenants { get; } = state.PausedTenants.GetOrAdd(name, () => []);

    public List<MemoryQueue> Consumers { get; } = [];

    public bool HasReader => Consumers.Exists(consumer => consumer.IsReading);

    public bool IsBusy => Consumers.Exists(consumer => consumer.IsBusy);

    /// <summary>Gets the number of runs of all consumers, in all streams of the group.</summary>
    public int RunsInAllStreams => InAllStreams.SelectMany(group => group.Consumers).Sum(consumer => consumer.RunCount);

    public IEnumerable<DateTimeOffset> Deadlines
    {
        get
        {
            // Each change asks all groups, and most of them have no work.
            if (Open.Count == 0 && UnknownFormats.Count == 0 && !Consumers.Exists(consumer => consumer.RunCount > 0))
            {
                return [];
            }

            var handlerDeadlines = Consumers.SelectMany(consumer => consumer.Running).SelectMany(work => work.Deadlines);
            if (!HasReader || IsPaused)
            {
                return handlerDeadlines;
            }

            DateTimeOffset?[] delays = Open.Count == 0 ? [] : [HeldUntil, Open.NextRetry, Open.Ready.NextDeadline];
            var waits = delays
                .OfType<DateTimeOffset>()
                .Concat(UnknownFormats.Values)
                .Where(deadline => deadline > state.Now);
            return handlerDeadlines.Concat(waits);
        }
    }

    private IEnumerable<StoredGroup> InAllStreams
        => state.Streams.Select(other => other.Groups.GetValueOrDefault(name)).OfType<StoredGroup>();

    public StoredTenant TenantOf(string key) => state.Tenants.GetOrAdd((name, key), () => new StoredTenant());

    /// <summary>Applies a change of a tenant to its entries in all streams.</summary>
    public void ReorderTenant(string key)
    {
        foreach (var group in InAllStreams)
        {
            group.Open.Ready.Reorder(key);
        }
    }

    public void Resume()
    {
        HeldUntil = default;
        IsPaused = false;
    }

    public void PauseTenant(string key)
    {
        PausedTenants.Add(key);
        ReorderTenant(key);
    }

    public void ResumeTenant(string key)
    {
        TenantOf(key).HeldUntil = default;
        PausedTenants.Remove(key);
        ReorderTenant(key);
    }

    public void Add(StoredEntry entry)
    {
        if (entry.OnlyFor is null || entry.OnlyFor == name)
        {
            Open.Add(entry);
        }
    }

    public void StartAt(StartPosition from)
    {
        Consumers.ForEach(consumer => consumer.EndRuns());
        Open.Clear();
        UnknownFormats.Clear();
        RetryTurns.Clear();
        if (from == StartPosition.End)
        {
            return;
        }

        var after = StreamEntryId.Parse(from.AfterId);
        foreach (var entry in stream.Entries)
        {
            if (StreamEntryId.Parse(entry.Id).CompareTo(after) > 0)
            {
                Add(entry);
            }
        }
    }

    /// <summary>Applies the outcome of a delivery to its entry.</summary>
    public void Settle(OpenEntry open, DeliveryDecision decision, ConsumerGroupOptions options)
    {
        open.Attempts = decision.Attempts ?? open.Attempts;
        open.IsRepeated |= decision.Attempts is not null;
        open.Mark ??= decision.Mark;
        Open.SetUnknownFormat(open, decision.UnknownFormat);
        if (decision.Outcome == EntryOutcome.Running)
        {
            return;
        }

        open.Run = null;
        switch (decision.Outcome)
        {
            case EntryOutcome.Handled or EntryOutcome.DeadLettered when state.Settings.DeliverEventsTwice && !open.IsDuplicate:
                Duplicate(open);
                break;
            case EntryOutcome.Handled or EntryOutcome.Skipped:
                Open.Remove(open);
                if (open.Mark is { } mark)
                {
                    state.Expire(mark.Place.Key, options.DeduplicationPeriod);
                }

                break;
            case EntryOutcome.DeadLettered:
                Open.Remove(open);
                AddDeadLetter(open.Entry, open.Attempts.GivenUp!);
                break;
            case EntryOutcome.Unreadable:
                UnknownFormats.TryAdd(open.UnknownFormat!, state.Now + options.UnreadableTimeout);
                break;
            case EntryOutcome.GivenUp:
                open.ProvokedFaults = 0;
                open.IsDuplicate = false;
                break;
            case EntryOutcome.Interrupted when open.HasProvokedFault:
                // A test should not have to advance its clock for each write.
                break;
            case EntryOutcome.Failed or EntryOutcome.Interrupted or EntryOutcome.Deferred when decision.Delay > TimeSpan.Zero:
                // In production, jitter shortens this delay. A test gets the maximum, so that it is repeatable.
                Delay(open, decision.Scope, state.Now + decision.Delay);
                break;
        }

        Open.Refresh(open);
    }

    private static void Duplicate(OpenEntry open)
    {
        open.IsDuplicate = true;
        if (open.Attempts.GivenUp is not null)
        {
            return;
        }

        // The duplicate must reach the handler, so that a test sees its effects outside Redis twice.
        open.IsRepeated = false;
        open.Attempts = open.Attempts with { Failures = open.Attempts.Failures + 1 };
    }

    private void Delay(OpenEntry open, RetryScope scope, DateTimeOffset until)
    {
        var tenant = TenantOf(open.Entry.FairnessKey);
        open.RetryAt = scope == RetryScope.Event ? until : state.Now;
        if (scope == RetryScope.FairnessKey && until > tenant.HeldUntil)
        {
            tenant.HeldUntil = until;
            ReorderTenant(open.Entry.FairnessKey);
        }
        else if (scope == RetryScope.Group && until > HeldUntil)
        {
            HeldUntil = until;
        }
    }

    private static StoredEntry WithField(StoredEntry entry, string name, string value)
    {
        var rawName = StreamFields.Raw(name);
        var others = entry.Fields.Where(field => field.Name != rawName);
        return entry with { Fields = [.. others, new(rawName, value)] };
    }

    private void AddDeadLetter(StoredEntry entry, GiveUpReason reason)
    {
        if (StreamFields.DeriveEventId(entry.Key, entry.Id, entry.Fields) is { } eventId)
        {
            entry = WithField(entry, StreamFields.EventId, eventId);
        }

        if (reason.IsCompensated)
        {
            entry = WithField(entry, StreamFields.Compensated, "1");
        }

        var fields = StreamFields.ToText(entry.Fields);
        var id = stream.NextDeadLetterId();
        var letter = new DeadLetter(id, stream.Name, name, entry.Id, reason.Text, reason.Deliveries, state.Now, fields)
        {
            StackTrace = reason.Cause is null ? "" : FailureText.Of(reason.Cause).Text,
        };
        stream.DeadLetters.Add(new StoredDeadLetter(letter, entry));
    }
}
