using System.Text.Json;
using AspireRedis.Puppet.Holding;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>An event type with its stream. If the stream's name has a hash tag, it is also the key in Redis.</summary>
internal sealed class TestTopic<T>
    where T : class
{
    private readonly string? _name;
    private readonly Action<EventOptions<T>>? _configure;

    /// <param name="name">The name of the stream; null for the default.</param>
    /// <param name="configure">Sets the other options of the event type.</param>
    /// <param name="json">The JSON options; null for the defaults.</param>
    public TestTopic(string? name, Action<EventOptions<T>>? configure = null, JsonSerializerOptions? json = null)
    {
        (_name, _configure, Json) = (name, configure, json ?? JsonSerializerOptions.Web);
        var options = new EventOptions<T>();
        Configure(options);
        Types = new EventTypes(new Dictionary<Type, EventOptions> { [typeof(T)] = options }, Json, TimeSpan.MaxValue, []);
    }

    public JsonSerializerOptions Json { get; }

    public EventTypes Types { get; }

    public EventType Type => Types.Of(typeof(T));

    public string Name => Type.Stream.Name;

    public Partitions? Partitions => Type.Stream.Layout.Partitions;

    public StreamPart Part => Type.Stream.Parts.Single();

    public string Key => Part.Key;

    /// <summary>Gets the keys of all partitions.</summary>
    public IEnumerable<string> Keys => Type.Stream.Parts.Select(part => part.Key);

    public string KeyOf(string partitionKey) => Type.PartOf(partitionKey).Key;

    public TestTopic<T> With(Action<EventOptions<T>> configure) => new(_name, _configure + configure, Json);

    /// <summary>Applies the options to the event type of a host.</summary>
    public void Configure(EventOptions<T> options)
    {
        options.Stream = _name;
        _configure?.Invoke(options);
    }

    /// <summary>Returns the fields of an event's entry.</summary>
    public NameValueEntry[] Encode(T value, string eventId)
        => [.. Type.Encode(value, eventId, DateTimeOffset.UtcNow, null, null).Chunk(2)
            .Select(pair => new NameValueEntry(pair[0], pair[1]))];

    public T Decode(NameValueEntry[] fields) => (T)Type.Decode(fields);
}

internal static class NumberedTopics
{
    extension(Numbered)
    {
        public static TestTopic<Numbered> Topic(string name) => new(name);

        /// <summary>Returns a topic whose partition key is the last digit of the number.</summary>
        public static TestTopic<Numbered> Topic(string name, int partitions) => new(name, events => Numbered.Partition(events, partitions));
    }
}
