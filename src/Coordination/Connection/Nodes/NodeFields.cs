using System.Globalization;
using System.Net;

namespace AspireRedis.Coordination.Connection;

/// <summary>The fields that a server or Sentinel reports about itself or about another node. Immutable.</summary>
/// <remarks>
/// A missing field causes an <see cref="IOException"/>, so that callers treat the node as unavailable.
/// </remarks>
internal sealed class NodeFields
{
    private readonly Dictionary<string, string> _fields = new(StringComparer.Ordinal);

    /// <summary>Initializes the fields. If a name occurs twice, the last value is used.</summary>
    public NodeFields(IEnumerable<KeyValuePair<string, string>> fields)
    {
        foreach (var (name, value) in fields)
        {
            _fields[name] = value;
        }
    }

    public IReadOnlyDictionary<string, string> All => _fields;

    /// <summary>Gets the address in the fields <c>ip</c> and <c>port</c>; null if there is none.</summary>
    public EndPoint? Address => NodeAddress.Parse(Find("ip"), Find("port"));

    /// <summary>
    /// Gets a primary's replicas, from fields such as
    /// <c>slave0:ip=127.0.0.1,port=6380,state=online,offset=1234,lag=0</c>.
    /// </summary>
    public IEnumerable<NodeFields> Replicas => _fields
        .Where(entry => entry.Key.StartsWith("slave", StringComparison.Ordinal))
        .Where(entry => entry.Value.StartsWith("ip=", StringComparison.Ordinal))
        .Select(entry => new NodeFields(SplitPairs(entry.Value.Split(','), '=')));

    /// <exception cref="IOException">The reply does not contain this field.</exception>
    public string this[string name]
        => Find(name) ?? throw new IOException($"The node's reply does not contain '{name}'.");

    /// <summary>Parses a reply to <c>INFO</c>. Modules can repeat a field; only its first occurrence is used.</summary>
    public static NodeFields OfInfo(string info)
    {
        var fields = SplitPairs(info.Split("\r\n"), ':');
        return new NodeFields(fields.DistinctBy(field => field.Key));
    }

    /// <summary>Parses a Sentinel's reply, in which names and values alternate.</summary>
    /// <exception cref="IOException">The reply has another format.</exception>
    public static NodeFields OfReply(object? reply)
    {
        if (reply is not object?[] items || items.Length % 2 != 0 || !items.All(item => item is string))
        {
            throw new IOException("The node's reply does not consist of names and values.");
        }

        var pairs = items.Cast<string>().Chunk(2);
        return new NodeFields(pairs.Select(pair => KeyValuePair.Create(pair[0], pair[1])));
    }

    /// <summary>Returns the value of a field; null if the field is missing.</summary>
    public string? Find(string name) => _fields.GetValueOrDefault(name);

    /// <summary>Returns true if a Sentinel reports a flag for the node, such as <c>s_down</c>.</summary>
    public bool HasFlag(string flag) => this["flags"].Split(',').Contains(flag);

    /// <exception cref="IOException">The field is missing, or its value is not a number.</exception>
    public long Number(string name)
        => FindNumber(name) ?? throw new IOException($"The value of '{name}' in the node's reply is not a number.");

    /// <summary>Returns the value of a field; null if the field is missing or its value is not a number.</summary>
    public long? FindNumber(string name)
        => long.TryParse(Find(name), CultureInfo.InvariantCulture, out var number) ? number : null;

    /// <summary>
    /// Returns the value of a field in seconds; null if the field is missing or its value is not a valid duration.
    /// </summary>
    public TimeSpan? FindSeconds(string name)
    {
        const long MaxSeconds = long.MaxValue / TimeSpan.TicksPerSecond;
        var seconds = FindNumber(name);
        return seconds is >= 0 and < MaxSeconds ? TimeSpan.FromSeconds(seconds.Value) : null;
    }

    private static IEnumerable<KeyValuePair<string, string>> SplitPairs(string[] texts, char separator)
        => texts
            .Select(text => text.Split(separator, 2))
            .Where(pair => pair.Length == 2)
            .Select(pair => KeyValuePair.Create(pair[0], pair[1]));
}
