using System.Collections.Concurrent;
using System.Diagnostics;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using AspireRedis.Coordination.Common;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Describes the channel of a message type. Safe for concurrent use.</summary>
/// <param name="Name">The name of the channel and of the message type.</param>
/// <param name="Capacity">The value of <see cref="RedisChannelOptions.Capacity"/>.</param>
/// <param name="Json">The JSON contract of the messages.</param>
internal sealed record ChannelType(string Name, int Capacity, JsonTypeInfo Json)
{
    /// <summary>Gets the channel in Redis, without the connection's prefix.</summary>
    public RedisChannel Channel { get; } = RedisChannel.Literal(Name);

    /// <summary>Gets the database whose services share the channel; null if a <c>channelPrefix</c> selects them.</summary>
    public int? Database { get; init; }

    /// <summary>Gets the keys of the baggage that the messages carry. ASP.NET Core accepts baggage from any visitor.</summary>
    public ICollection<string> BaggageKeys { get; init; } = [];

    /// <summary>Gets the time since which each busy subscriber of this instance cannot take the next message.</summary>
    public ConcurrentDictionary<object, DateTimeOffset> BusySince { get; } = new();

    /// <summary>Returns the payload for a message, and its span. End the span when the message has been sent.</summary>
    public (byte[] Payload, Activity? Span) Prepare(object value, Activity? parent)
    {
        var id = Guid.CreateVersion7().ToString();
        var tags = new TagList
        {
            { "messaging.system", "redis" },
            { "messaging.operation.type", "send" },
            { "messaging.destination.name", Name },
            { "messaging.operation.name", "PUBLISH" },
            { "messaging.message.id", id },
        };
        var span = CoordinationDiagnostics.StartDetached($"send {Name}", ActivityKind.Producer, parent, tags);

        // If nothing listens to the spans of this library, the message carries the caller's trace context.
        return (ChannelEnvelope.Write(this, value, id, span ?? parent), span);
    }
}

/// <summary>The message types that an instance uses on one deployment. Safe for concurrent use.</summary>
internal sealed class ChannelTypes(IReadOnlyDictionary<Type, RedisChannelOptions> configured, JsonSerializerOptions json)
{
    private readonly ConcurrentDictionary<Type, ChannelType> _types = new();
    private readonly ConcurrentDictionary<string, Type> _names = new(StringComparer.Ordinal);
    private readonly JsonSerializerOptions _json = WithoutClassNames(json);

    public IEnumerable<ChannelType> All => _types.Values;

    /// <summary>Gets or sets the <see cref="ChannelType.Database"/> of all types. The backend sets it before their first use.</summary>
    public int? Database { get; set; }

    /// <inheritdoc cref="ChannelType.BaggageKeys"/>
    public ICollection<string> BaggageKeys { get; init; } = [];

    /// <exception cref="InvalidOperationException">The type has no valid and unique name.</exception>
    public ChannelType Of(Type type) => _types.GetOrAdd(type, static (type, types) => types.Create(type), this);

    private static JsonSerializerOptions WithoutClassNames(JsonSerializerOptions json)
    {
        var copy = new JsonSerializerOptions(json)
        {
            TypeInfoResolver = json.TypeInfoResolver!.WithAddedModifier(ClosedHierarchy.ReplaceClassNames),
        };
        copy.MakeReadOnly();
        return copy;
    }

    private ChannelType Create(Type type)
    {
        var options = configured.GetValueOrDefault(type) ?? new RedisChannelOptions();

        InputLimits.CheckName(options.Name, "The name of a channel");
        var name = string.IsNullOrWhiteSpace(options.Name) ? TypeName.Of(type, options.Name) : options.Name;
        var owner = _names.GetOrAdd(name, type);
        if (owner != type)
        {
            throw TypeName.Clash(name, owner, type);
        }

        return new ChannelType(name, options.Capacity, _json.GetTypeInfo(type)) { Database = Database, BaggageKeys = BaggageKeys };
    }
}
