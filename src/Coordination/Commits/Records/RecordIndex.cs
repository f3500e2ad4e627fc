using System.Reflection;
using System.Text.Json;

namespace AspireRedis.Coordination;

/// <summary>The declaration of an index.</summary>
/// <remarks>
/// For each indexed value, Redis stores the ids of the matching records. This code calls that group of ids a "list".
/// Normally, it is a sorted set, such as <c>by-status/open</c>. In a unique index, it is a string with one id, such as
/// <c>=email/ann</c>.
/// </remarks>
internal sealed record RecordIndex(string Name, Type RecordClass)
{
    // From this value upwards, two integers can have the same score.
    private const double FirstInexactInteger = 1L << 53;

    /// <summary>Gets the type of the values; null if the index has only one list.</summary>
    public Type? ValueType { get; init; }

    public Func<object, object?>? ValueOf { get; init; }

    /// <summary>Gets the type of the sort keys; null if the index is sorted by id.</summary>
    public Type? KeyType { get; init; }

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

    /// <summary>Gets <see cref="ITypedId{TValue}.Value"/>; null if the values are no typed ids.</summary>
    private PropertyInfo? WrappedValue { get; init; }

    /// <summary>Gets the type whose JSON names the lists.</summary>
    private Type? ListedType => WrappedValue?.PropertyType ?? ValueType;

    private string Prefix => IsUnique ? $"={Name}" : Name;

    public static bool IsUniqueList(string list) => list[0] == '=';

    /// <summary>Returns the text of the value at the end of a list's name.</summary>
    public static string ValueIn(string list) => Uri.UnescapeDataString(list.AsSpan(list.LastIndexOf('/') + 1));

    public RecordIndex WithValue<T, TValue>(Func<T, TValue> value)
    {
        ArgumentNullException.ThrowIfNull(value);
        var type = Nullable.GetUnderlyingType(typeof(TValue)) ?? typeof(TValue);
        return this with { ValueType = type, WrappedValue = FindWrappedValue(type), ValueOf = record => value((T)record) };
    }

    public RecordIndex WithOrder<T, TKey>(Func<T, TKey?> orderBy)
        where TKey : struct
    {
        ArgumentNullException.ThrowIfNull(orderBy);
        return this with { KeyType = typeof(TKey), OrderOf = record => orderBy((T)record) };
    }

    /// <exception cref="ArgumentException">The type of the values or of the sort keys is not supported.</exception>
    public void CheckTypes()
    {
        if (ListedType is not null && !IsComparedExactly(ListedType))
        {
            throw new ArgumentException(
                $"The index '{Name}' cannot compare values of type {ValueType}. Return a string, an integer, a bool, "
                + "an enum, a Guid or a DateOnly. Let a typed id implement ITypedId<TValue>. Join several values in one string. "
                + "Use a fraction or a time as the sort key instead.");
        }

        if (KeyType is not null && !SortKey.IsSupported(KeyType))
        {
            throw new ArgumentException(
                $"The index '{Name}' cannot be sorted by a {KeyType}. Return a number of up to 64 bits, a decimal, an enum, "
                + "a DateTimeOffset, a DateTime, a DateOnly, a TimeOnly or a TimeSpan.");
        }
    }

    /// <summary>Returns whether a query for another index can read this one. The functions are not compared.</summary>
    public bool Matches(RecordIndex other)
        => Label == other.Label && RecordClass == other.RecordClass && ValueType == other.ValueType && KeyType == other.KeyType;

    /// <summary>Returns whether a name, such as <c>by-status/open</c>, belongs to this index.</summary>
    public bool HasList(string list) => list.StartsWith($"{Prefix}/", StringComparison.Ordinal);

    /// <summary>Returns the name of the list for a value.</summary>
    /// <exception cref="ArgumentNullException">The index has values, and this one is null.</exception>
    public string GetListName(object? value, string? id, JsonSerializerOptions json)
    {
        value = Unwrap(value);
        if (ValueType is not null && value is null)
        {
            throw new ArgumentNullException(nameof(value), $"The index '{Name}' leaves out the records whose value is null. Pass a value.");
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
        var text = value as string ?? JsonSerializer.Serialize(value, json.GetTypeInfo(ListedType!)).Trim('"');
        return $"{list}/{Uri.EscapeDataString(text)}";
    }

    /// <summary>Returns the list and the score of a record; null if the index leaves it out.</summary>
    public Placement? Place(object record, string id, JsonSerializerOptions json)
    {
        var value = ValueOf?.Invoke(record);
        var order = OrderOf is null ? 0 : OrderOf(record);
        if (order is null || (ValueOf is not null && Unwrap(value) is null))
        {
            return null;
        }

        var score = CheckedScoreOf(order);
        return new Placement(this, GetListName(value, id, json), score);
    }

    /// <summary>Returns the score that a record was stored with; null if it has no sort key, or that score is uncertain.</summary>
    public double? TryScore(object record)
    {
        try
        {
            // The score of a local time depends on the time zone of the instance that has stored it.
            var order = OrderOf?.Invoke(record);
            return order is null or DateTime { Kind: DateTimeKind.Local } ? null : SortKey.ScoreOf(order);
        }
        catch (Exception)
        {
            // Such a record must remain readable. Only its write fails.
            return null;
        }
    }

    private static bool IsComparedExactly(Type type)
    {
        var isIntegerOrText = Type.GetTypeCode(type) is (>= TypeCode.Boolean and <= TypeCode.UInt64) or TypeCode.String;
        return isIntegerOrText || type == typeof(Guid) || type == typeof(DateOnly);
    }

    private static PropertyInfo? FindWrappedValue(Type type)
    {
        var generic = type.GetInterfaces().Where(one => one.IsGenericType);
        var typedIds = generic.Where(one => one.GetGenericTypeDefinition() == typeof(ITypedId<>)).ToList();
        return typedIds is [var only] ? only.GetProperty(nameof(ITypedId<>.Value)) : null;
    }

    private object? Unwrap(object? value) => value is null || WrappedValue is null ? value : WrappedValue.GetValue(value);

    private double CheckedScoreOf(object order)
    {
        var score = SortKey.ScoreOf(order);
        if (!double.IsFinite(score))
        {
            throw new InvalidOperationException(
                $"The index '{Name}' must be ordered by a finite number, not by '{order}'.");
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
