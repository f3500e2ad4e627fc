using System.Collections.Concurrent;
using System.Text.Json;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>The event types and streams that an instance uses on one deployment. Safe for concurrent use.</summary>
internal sealed class EventTypes
{
    private readonly Lock _lock = new();
    private readonly ConcurrentDictionary<Type, EventType> _types = new();
    private readonly ConcurrentDictionary<string, EventStream> _streams = new(StringComparer.Ordinal);
    private readonly ConcurrentDictionary<string, EventStream> _formerStreams = new(StringComparer.Ordinal);
    private readonly ConcurrentDictionary<Type, Type[]> _cases = new();
    private readonly IReadOnlyDictionary<Type, EventOptions> _configured;
    private readonly HashSet<Type> _handled;
    private readonly JsonSerializerOptions _json;
    private readonly TimeSpan _retentionPeriod;

    /// <exception cref="InvalidOperationException">The options of an event type are invalid.</exception>
    public EventTypes(
        IReadOnlyDictionary<Type, EventOptions> configured,
        JsonSerializerOptions json,
        TimeSpan retentionPeriod,
        IEnumerable<Type> handled,
        ICollection<string>? baggageKeys = null)
    {
        BaggageKeys = baggageKeys ?? [];
        _configured = configured;
        _handled = [.. handled];
        _json = StoredJson.From(json);
        _retentionPeriod = retentionPeriod;
        foreach (var type in configured.Keys)
        {
            TypeName.ThrowIfNotRoot(type, Of(type).Type);
        }

        foreach (var type in _handled)
        {
            Of(type).Stream.IsHandled = true;
        }
    }

    /// <inheritdoc cref="EventType.BaggageKeys"/>
    public ICollection<string> BaggageKeys { get; }

    /// <summary>Gets the signal that is raised when this instance first publishes to a stream.</summary>
    public ChangeSignal FirstPublish { get; } = new();

    /// <summary>Gets the streams that were configured, handled or used so far.</summary>
    public IEnumerable<EventStream> Streams => _streams.Values;

    /// <summary>Gets the types that were configured, handled or used so far.</summary>
    public IEnumerable<EventType> All => _types.Values.Distinct();

    /// <summary>Gets the names of the streams in which an event type has a fairness key.</summary>
    public IEnumerable<string> StreamsWithTenants
        => _types.Values.Where(type => type.HasFairnessKey).Select(type => type.Stream.Name).Distinct();

    /// <summary>Returns the description of a type or, in a class hierarchy, that of its root class.</summary>
    public EventType Of(Type type) => _types.TryGetValue(type, out var known) ? known : Add(type);

    /// <inheritdoc cref="StoredJson.CasesOf"/>
    public Type[] CasesOf(Type type) => _cases.GetOrAdd(type, static (type, json) => [.. StoredJson.CasesOf(type, json)], _json);

    /// <summary>Returns the event name of a type. Unlike <see cref="Of"/>, it adds no stream to this instance.</summary>
    public string NameOf(Type type) => TypeName.Of(type, _configured.GetValueOrDefault(type)?.Name);

    /// <summary>Returns true if the option <see cref="EventOptions.Name"/> of an event has this value.</summary>
    public bool IsNameOfOption(string name) => _configured.Values.Any(options => options.Name == name);

    /// <summary>Returns the name of a type that a group skips. A derived type has no name of its own.</summary>
    public string SkippedNameOf(Type type)
    {
        TypeName.ThrowIfNotRoot(type, StoredJson.RootOf(type, _json));
        return NameOf(type);
    }

    /// <summary>Returns the descriptions of some types by the names that a history stores.</summary>
    /// <exception cref="InvalidOperationException">Two of the types have the same name.</exception>
    public Dictionary<string, EventType> ByName(IEnumerable<Type> types)
    {
        Dictionary<string, EventType> byName = [];
        foreach (var eventType in types.SelectMany(CasesOf).Select(Of).Distinct())
        {
            if (!byName.TryAdd(eventType.Name, eventType))
            {
                throw TypeName.Clash(eventType.Name, byName[eventType.Name].Type, eventType.Type);
            }
        }

        return byName;
    }

    /// <summary>Adds a stream of the library. Returns the earlier one if it has the same name.</summary>
    public EventStream GetOrAdd(EventStream stream) => _streams.GetOrAdd(stream.Name, stream);

    public void NotePublish(EventStream stream)
    {
        if (!stream.IsOwned)
        {
            stream.IsOwned = true;
            FirstPublish.Raise();
        }
    }

    /// <summary>Returns the description of a type; null if this instance has not used it as an event.</summary>
    public EventType? Find(Type type) => _types.GetValueOrDefault(type);

    /// <summary>Returns the stream with this name. An unknown stream is assumed to be in the default partition.</summary>
    public EventStream StreamOf(string stream)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(stream);
        return _streams.GetValueOrDefault(stream) ?? _formerStreams.GetValueOrDefault(stream) ?? new EventStream(stream, null);
    }

    /// <summary>Adds a stream that an earlier release has used, so that its groups can be inspected and deleted.</summary>
    /// <returns>The stream that this instance uses for the name.</returns>
    public EventStream AddFormerStream(EventStream stream)
    {
        _formerStreams.TryAdd(stream.Name, stream);
        return StreamOf(stream.Name);
    }

    /// <summary>Returns a copy without event types that also contains the streams of other instances.</summary>
    public EventTypes With(IEnumerable<EventStream> others)
    {
        var all = new EventTypes(new Dictionary<Type, EventOptions>(), _json, _retentionPeriod, []);
        foreach (var stream in Streams.Concat(others))
        {
            all._streams.TryAdd(stream.Name, stream);
        }

        return all;
    }

    /// <summary>Returns the partitions of a stream.</summary>
    /// <exception cref="PartitionException">The stream is partitioned differently in Redis.</exception>
    public async Task<IReadOnlyList<StreamPart>> PartsOfAsync(
        string stream,
        RedisDeployment deployment,
        CancellationToken cancellationToken)
    {
        var found = StreamOf(stream);
        await found.Layout.EnsureAsync(deployment, store: false, cancellationToken).ConfigureAwait(false);
        return found.Parts;
    }

    private string StreamNameOf(Type type) => _configured.GetValueOrDefault(type)?.Stream ?? $"events:{NameOf(type)}";

    private EventType Add(Type type)
    {
        lock (_lock)
        {
            var declared = StoredJson.RootOf(type, _json);
            var handledBase = Reflected.AncestorsOf(declared).FirstOrDefault(_handled.Contains);
            if (handledBase is not null && !_configured.ContainsKey(declared))
            {
                throw new InvalidOperationException(
                    $"The handler of {handledBase.Name} would never get the event {declared}. To deliver it there, add "
                    + $"[JsonDerivedType(typeof({declared.Name}), \"{declared.Name}\")] to {handledBase.Name}. "
                    + $"To keep it in a stream of its own, call ConfigureEvent<{declared.Name}>. "
                    + "For a handler of all events, add it once for each event type; see docs/guides/move-an-application.md.");
            }

            if (!_types.TryGetValue(declared, out var added))
            {
                var options = _configured.GetValueOrDefault(declared) ?? new EventOptions();
                added = new EventType(declared, options, StreamOf(declared, options), _json) { BaggageKeys = BaggageKeys };
                ThrowIfNameIsTaken(added);
            }

            _types[declared] = added;
            _types[type] = added;
            return added;
        }
    }

    private void ThrowIfNameIsTaken(EventType added)
    {
        foreach (var other in _types.Values)
        {
            if (other.Stream == added.Stream && other.Name == added.Name)
            {
                throw TypeName.Clash(added.Name, other.Type, added.Type);
            }
        }
    }

    private static void ValidateStream(string name, Type type, EventOptions options)
    {
        if (string.IsNullOrWhiteSpace(name) || (options.Partitions is not null && name.AsSpan().ContainsAny('{', '}')))
        {
            throw new InvalidOperationException(
                $"The Stream of {type} must not be empty. With Partitions, it must not contain braces.");
        }

        if (options.UseNameAsKey && (options.Partitions is not null || name.AsSpan().ContainsAny('{', '}')))
        {
            throw new InvalidOperationException($"{type} has UseNameAsKey, so it can have neither partitions nor braces in its Stream.");
        }

        if (options.RetentionPeriod < TimeSpan.Zero || options.DeadLetterRetentionPeriod < TimeSpan.Zero)
        {
            throw new InvalidOperationException(
                $"The RetentionPeriod and DeadLetterRetentionPeriod of {type} must not be negative.");
        }
    }

    private string? FindPlainEvent(string stream)
    {
        var names = _configured
            .Where(type => type.Value.AcceptsPlainEntries && StreamNameOf(type.Key) == stream)
            .Select(type => NameOf(type.Key))
            .ToList();
        if (names.Count > 1)
        {
            throw new InvalidOperationException(
                $"Only one event type in the stream '{stream}' can have AcceptsPlainEntries, but these do: {string.Join(", ", names)}.");
        }

        return names.FirstOrDefault();
    }

    private EventStream StreamOf(Type type, EventOptions options)
    {
        var name = StreamNameOf(type);
        ValidateStream(name, type, options);

        var sharing = _configured
            .Where(other => StreamNameOf(other.Key) == name)
            .Select(other => other.Value)
            .ToList();
        var stream = _streams.GetOrAdd(name, _ => new EventStream(name, options.Partitions, options.UseNameAsKey)
        {
            PlainEventName = FindPlainEvent(name),
            IsOwned = sharing.Exists(
                other => other.RetentionPeriod is not null || other.AcceptsPlainEntries || other.RequiredGroups.Count > 0),
            RetentionPeriod = sharing.Max(other => other.RetentionPeriod) ?? _retentionPeriod,
            DeadLetterRetentionPeriod = sharing.Max(other => other.DeadLetterRetentionPeriod),
        });
        if (stream.Layout.Partitions != options.Partitions || stream.Layout.UsesNameAsKey != options.UseNameAsKey)
        {
            throw new InvalidOperationException(
                $"All event types in the stream '{name}' need the same Partitions and UseNameAsKey, but {type} differs.");
        }

        if (options.RequiredGroups.Any(group => string.IsNullOrWhiteSpace(group) || group.Contains('\n')))
        {
            throw new InvalidOperationException($"The RequiredGroups of {type} contain an empty name or a line break.");
        }

        stream.RequiredGroups.AddRange(options.RequiredGroups);
        return stream;
    }
}
