using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>A stream with all its partitions. Safe for concurrent use.</summary>
internal sealed class EventStream
{
    private volatile bool _isOwned;
    private volatile bool _hasEntriesUnderName;

    public EventStream(string name, Partitions? partitions, bool usesNameAsKey = false)
    {
        Name = name;
        Layout = PartitionLayout.OfStream(name, partitions, usesNameAsKey);
        if (partitions is null)
        {
            Parts = [new StreamPart(usesNameAsKey ? name : HashTag.OrDefault(name), name, null)];
            return;
        }

        var isNumbered = partitions.Count > 1;
        Parts = [.. Layout.Tags.Select(PartOf)];

        StreamPart PartOf(string tag, int number) => new($"{name}:{tag}", name, isNumbered ? number : null);
    }

    public string Name { get; }

    public PartitionLayout Layout { get; }

    /// <summary>Gets the partitions, ordered by number. Each is a stream in Redis.</summary>
    public IReadOnlyList<StreamPart> Parts { get; init; }

    /// <summary>Gets the name of the type that has <see cref="EventOptions.AcceptsPlainEntries"/>; null if there is none.</summary>
    public string? PlainEventName { get; init; }

    public TimeSpan RetentionPeriod { get; init; }

    public TimeSpan? DeadLetterRetentionPeriod { get; init; }

    /// <summary>Gets the <see cref="EventOptions.RequiredGroups"/> of all its types. They do not change after the start.</summary>
    public List<string> RequiredGroups { get; } = [];

    /// <summary>Gets or sets a value indicating whether this instance has a handler for the stream.</summary>
    public bool IsHandled { get; set; }

    /// <summary>
    /// Gets or sets a value indicating whether this instance publishes to the stream, or configures its retention or groups.
    /// Only then does it store its <see cref="RetentionPeriod"/> in Redis.
    /// </summary>
    public bool IsOwned
    {
        get => _isOwned;
        set => _isOwned = value;
    }

    /// <summary>Gets or sets a value indicating whether a client has used the <see cref="Name"/> as the key by mistake.</summary>
    public bool HasEntriesUnderName
    {
        get => _hasEntriesUnderName;
        set => _hasEntriesUnderName = value;
    }

    /// <summary>Returns the name of an entry's event type; null if neither the entry nor a declaration names one.</summary>
    public string? EventNameOf(NameValueEntry[] fields) => (string?)StreamFields.Find(fields, StreamFields.RawEventType) ?? PlainEventName;
}
