using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Finds the changed event classes that would turn the waiting events into dead letters. It reads only a sample.</summary>
internal sealed class EventRule(IEnumerable<HandlerRegistration> handlers, RedisStore store, RedisDeployment deployment)
{
    private const int MaxEventsOfState = 200;

    private static readonly EventState[] s_states = [EventState.Waiting, EventState.Pending, EventState.Scheduled];

    private readonly ILookup<EventType, string> _groups = handlers
        .Where(handler => handler.Class is not null)
        .ToLookup(handler => store.Events.Of(handler.Event), handler => handler.Group);

    /// <summary>Gets the properties of the events that this instance handles.</summary>
    public IReadOnlyList<Fact> Facts => field ??= [.. _groups.Select(groups => FactOf(groups.Key))];

    public IEnumerable<Comparison> List(List<Fact> facts) => _groups
        .Where(groups => HasChanged(FactOf(groups.Key), facts))
        .Select(groups => new Comparison($"the events '{groups.Key.Name}'", token => CompareAsync(groups.Key, groups, token)));

    private static bool HasChanged(Fact own, List<Fact> facts)
    {
        var earlier = facts.FindAll(fact => fact with { Value = own.Value } == own);
        return earlier.Count > 0 && !earlier.Contains(own);
    }

    /// <summary>Returns null for an event that says nothing about this class: it has another type, or waits for newer code.</summary>
    private static bool? CanRead(EventType type, StoredEvent stored)
    {
        NameValueEntry[] fields = [.. stored.Fields.Select(pair => new NameValueEntry(pair.Key, pair.Value))];
        if (type.Stream.EventNameOf(fields) != type.Name)
        {
            return null;
        }

        try
        {
            type.Decode(fields);
            return true;
        }
        catch (StreamDecodeException e)
        {
            return e.UnknownFormat is null ? false : null;
        }
    }

    private Fact FactOf(EventType type)
    {
        var checksum = PropertyRule.ChecksumOf(store.Records.Json.GetTypeInfo(type.Type), type.Version);
        return new Fact(Fact.Event, type.Name, checksum, type.Stream.Name);
    }

    private async Task<IEnumerable<string>> CompareAsync(EventType type, IEnumerable<string> groups, CancellationToken cancellationToken)
    {
        foreach (var group in groups.Distinct())
        {
            // A few events may have been unreadable before. They must not stop a release.
            var results = await ReadWaitingAsync(type, group, cancellationToken).ConfigureAwait(false);
            if (results.Count(canRead => canRead == false) > results.Count(canRead => canRead == true))
            {
                return [DescribeLoss(type, group)];
            }
        }

        return [];
    }

    // The reason of a failure can quote personal data, so the message has none.
    private static string DescribeLoss(EventType type, string group)
        => $"The properties of {type.Type.Name} have changed, so most events '{type.Name}' that wait for the group '{group}' would become "
            + "dead letters. Give a new property a default: an optional parameter, or [DefaultIfMissing]. For another change, keep the "
            + $"old class under another name, and set a higher Version and an Upcast with redis.ConfigureEvent<{type.Type.Name}>.";

    private async Task<List<bool?>> ReadWaitingAsync(EventType type, string group, CancellationToken cancellationToken)
    {
        var browser = new EventBrowser(deployment, store.Events);
        List<bool?> results = [];
        foreach (var state in s_states)
        {
            var budget = new SampleBudget();
            var query = new EventQuery(type.Stream.Name, group, state, Cursor: null) { IsWhole = true };
            await foreach (var row in browser.ReadAsync(query, cancellationToken).Take(MaxEventsOfState).ConfigureAwait(false))
            {
                results.Add(row.Event is null ? null : CanRead(type, row.Event));
                if (!budget.TrySpend(row.Size))
                {
                    break;
                }
            }
        }

        return results;
    }
}
