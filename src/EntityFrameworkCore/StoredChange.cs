using System.Text.Json;
using System.Text.Json.Serialization;
using AspireRedis.Coordination;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>The event, timer or timer cancellation that a row stores in <see cref="OutboxEvent.Content"/>.</summary>
/// <remarks>Reading it needs no event class, so an older version of the service can relay new event types.</remarks>
/// <param name="Stream">The name of the stream.</param>
/// <param name="Partitions">The partitions across which the stream is split; null if it is not partitioned.</param>
internal sealed record StoredChange(string Stream, Partitions? Partitions = null)
{
    /// <summary>Gets the alternating names and values of the stream entry; null if the row cancels a timer.</summary>
    public string[]? Fields { get; init; }

    /// <inheritdoc cref="PartitionLayout.UsesNameAsKey"/>
    public bool UsesNameAsKey { get; init; }

    public string? Timer { get; init; }

    public DateTimeOffset DueAt { get; init; }

    /// <summary>Gets the flag that marks a saga as cancelled; null if this row does not cancel a saga.</summary>
    /// <remarks>The relay writes the flag to Redis in the same commit as the saga's cancel message.</remarks>
    public StoredFlag? Cancellation { get; init; }

    /// <summary>Gets the name and the publisher of the event; null if the name is shared, or the row is older than 0.4.0.</summary>
    public StoredPublisher? Publisher { get; init; }

    public static StoredChange From(Commit commit)
    {
        var layout = commit.Layouts[0];
        var stored = new StoredChange(layout.Name, layout.Partitions) { UsesNameAsKey = layout.UsesNameAsKey };
        if (commit.Writes.Values.SingleOrDefault() is { Stored.Value: { } reason } flag)
        {
            stored = stored with { Cancellation = new StoredFlag(flag.Key, reason.ToArray()) };
        }

        if (commit.Names is [.., var use])
        {
            stored = stored with { Publisher = new StoredPublisher(use.Name, use.Owner, IsKeyedTimer: use.Kind == NameKind.KeyedTimer) };
        }

        var change = commit.Changes[0];
        return change switch
        {
            Change.Append append => stored with
            {
                Fields = Array.ConvertAll(append.Fields, field => field.ToString()),
            },
            Change.Schedule timer => stored with
            {
                Fields = Array.ConvertAll(timer.Fields, field => field.ToString()),
                Timer = timer.Timer,
                DueAt = timer.DueAt,
            },
            _ => stored with { Timer = ((Change.Unschedule)change).Timer },
        };
    }

    public static StoredChange Parse(string json)
        => JsonSerializer.Deserialize(json, StoredChangeJson.Default.StoredChange)
            ?? throw new JsonException("The content is null.");

    public string ToJson() => JsonSerializer.Serialize(this, StoredChangeJson.Default.StoredChange);

    public Change ToChange(string key)
    {
        if (Fields is null)
        {
            return new Change.Unschedule(key, Timer ?? throw new JsonException("The content has no event and no timer."));
        }

        // Redis would refuse such an entry only after it has applied the earlier changes of the commit.
        if (Fields.Length == 0 || Fields.Length % 2 != 0)
        {
            throw new JsonException("The fields are not pairs of names and values.");
        }

        var fields = Array.ConvertAll(Fields, StreamFields.Raw);
        return Timer is null
            ? new Change.Append(key, fields)
            : new Change.Schedule(key, Timer, fields, DueAt, Delay: null);
    }
}

/// <summary>The flag by which a running saga notices its cancellation before the message arrives.</summary>
/// <param name="Key">The key of the flag in Redis.</param>
/// <param name="Value">The reason for the cancellation, in UTF-8.</param>
internal sealed record StoredFlag(string Key, byte[] Value);

/// <summary>The facts with which the relay claims the name of an event; see <see cref="NameOwners"/>.</summary>
internal sealed record StoredPublisher(string Event, NameOwner Owner, bool IsKeyedTimer = false)
{
    public void UseNameIn(Transaction transaction, PartitionLayout layout)
    {
        // A later release may share the name, so that a refused row can be sent.
        if (transaction.Store.Events.IsNameOfOption(Event))
        {
            return;
        }

        transaction.UseName(new NameUse(NameKind.Event, Event, layout, Owner));
        if (IsKeyedTimer)
        {
            transaction.UseName(new NameUse(NameKind.KeyedTimer, Event, layout, Owner));
        }
    }
}

[JsonSourceGenerationOptions(DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingDefault)]
[JsonSerializable(typeof(StoredChange))]
internal sealed partial class StoredChangeJson : JsonSerializerContext;
