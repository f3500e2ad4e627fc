using System.Globalization;
using System.Text.Json;

namespace AspireRedis.Coordination;

/// <summary>The declaration of an index.</summary>
/// <remarks>
/// For each indexed value, Redis stores the ids of the matching records. This code calls that group of ids a "list".
/// Normally, it is a sorted set, such as <c>by-status/open</c>. In a unique index, it is a string with one id, such as
/// <c>=email/ann</c>.
/// </remarks>
internal sealed record RecordIndex(string Name)
{
    // From this value upwards, two integers can have the same score.
    private const double FirstInexactInteger = 1L << 53;

    /// <summary>Gets the type of the values; null if the index has only one list.</summary>
    public Type? ValueType { get; init; }

    public Func<object, object?>? ValueOf { get; init; }

    public Func<object, object?>? OrderOf { get; init; }

    public bool IsUnique { get; init; }

    public bool IsPerPartitionKey { get; init; }

    /// <summary>Gets the name and the kind, so that an index of another kind counts as a new one.</summary>
    public string Label
    {
        get
        {
            var value = ValueOf is null ? "" : ":value";
            var ordered = OrderOf is null ? "" : ":ordered";
            var unique = IsUnique ? ":unique" : "";
            var perKey = IsPerPartitionKey ? ":per-key" : "";
            return $"{Name}{value}{ordered}{unique}{perKey}";
        }
    }

    private string Prefix => IsUnique ? $"={Name}" : Name;

    public static bool IsUniqueList(string list) => list[0] == '=';

    /// <summary>Returns the text of the value at the end of a list's name.</summary>
    public static string ValueIn(string list) => Uri.UnescapeDataString(list.AsSpan(list.LastIndexOf('/') + 1));

    /// <summary>Returns the score of a sort key; NaN if it is neither a number nor a time.</summary>
    public static double ScoreOf(object order) => order switch
    {
        DateTimeOffset time => time.ToUnixTimeMilliseconds(),
        DateTime time => (time - DateTime.UnixEpoch).TotalMilliseconds,
        DateOnly date => date.DayNumber,
        IConvertible number and not (string or char) => number.ToDouble(CultureInfo.InvariantCulture),
        _ => double.NaN,
    };

    /// <summary>Returns whether a name, such as <c>by-status/open</c>, belongs to this index.</summary>
    public bool HasList(string list) => list.StartsWith($"{Prefix}/", StringComparison.Ordinal);

    /// <summary>Returns the name of the list for a value.</summary>
    /// <exception cref="ArgumentException">The value has another type than the declaration.</exception>
    public string GetListName(object? value, string? id, JsonSerializerOptions json)
    {
        if (ValueType is null && value is not null)
        {
            throw new ArgumentException($"The index '{Name}' lists all records, so pass no value.", nameof(value));
        }

        if (value?.GetType() != ValueType)
        {
            throw new ArgumentException($"The index '{Name}' needs a value of the type {ValueType?.Name}.", nameof(value));
        }

        var list = Prefix;
        if (IsPerPartitionKey)
        {
            list += $"/{Uri.EscapeDataString(Partitions.KeyIn(id!))}";
        }

        if (value is null)
        {
            return list;
        }

        // Serialize an enum as in the record's JSON. A code change that keeps the records readable then also keeps the
        // list names valid.
        var text = value as string ?? JsonSerializer.Serialize(value, json.GetTypeInfo(ValueType!)).Trim('"');
        return $"{list}/{Uri.EscapeDataString(text)}";
    }

    /// <summary>Returns the list and the score of a record; null if the index leaves it out.</summary>
    public Placement? Place(object record, string id, JsonSerializerOptions json)
    {
        var value = ValueOf?.Invoke(record);
        var order = OrderOf is null ? 0 : OrderOf(record);
        if (order is null || (value is null && ValueOf is not null))
        {
            return null;
        }

        var score = CheckedScoreOf(order);
        return new Placement(this, GetListName(value, id, json), score);
    }

    private double CheckedScoreOf(object order)
    {
        var score = ScoreOf(order);
        if (!double.IsFinite(score))
        {
            throw new InvalidOperationException(
                $"The index '{Name}' must be ordered by a finite number or a time, not by '{order}'.");
        }

        if (order is long or ulong or decimal && Math.Abs(score) >= FirstInexactInteger)
        {
            throw new InvalidOperationException(
                $"The index '{Name}' cannot order {order} exactly. Use a time, or a number below 2^53.");
        }

        return score;
    }
}

/// <summary>The place of a record in an index.</summary>
internal sealed record Placement(RecordIndex Index, string List, double Score);
