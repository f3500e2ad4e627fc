namespace AspireRedis.Coordination;

/// <summary>The bounds of a query, as the application has passed them. Null stands for no bound.</summary>
internal sealed class SortBounds
{
    private readonly RecordIndex _index;
    private readonly object? _from;
    private readonly object? _before;

    /// <exception cref="ArgumentException">The index has no sort key, or a bound cannot be one.</exception>
    public SortBounds(RecordIndex index, object? from, object? before)
    {
        _index = index;
        _from = Check(from, nameof(from));
        _before = Check(before, nameof(before));
    }

    public bool IsEmpty => _from is null && _before is null;

    /// <summary>Returns the scores that the bounds select.</summary>
    /// <param name="key">The sort key of any record in the index; null if there is none.</param>
    /// <exception cref="ArgumentException">A bound is of another kind than that key.</exception>
    public ScoreRange ToRange(object? key)
        => new(ScoreOf(_from, key, "from") ?? ScoreRange.All.From, ScoreOf(_before, key, "before") ?? ScoreRange.All.Before);

    private static string KindOf(object key) => key is DateTimeOffset or DateTime or DateOnly ? key.GetType().Name : "number";

    private object? Check(object? bound, string name)
    {
        if (bound is null)
        {
            return null;
        }

        if (_index.OrderOf is null)
        {
            throw new ArgumentException($"The index '{_index.Name}' has no sort key, so it takes no bounds. Declare 'orderBy'.", name);
        }

        if (double.IsNaN(RecordIndex.ScoreOf(bound)))
        {
            throw new ArgumentException($"A bound must be a number, a date or a time, unlike the {bound.GetType().Name} '{bound}'.", name);
        }

        return bound;
    }

    private double? ScoreOf(object? bound, object? key, string name)
    {
        // A DateTime without a time zone is no definite instant.
        var converted = (key, bound) switch
        {
            (DateTimeOffset, DateTime { Kind: not DateTimeKind.Unspecified } time) => new DateTimeOffset(time),
            (DateTime { Kind: DateTimeKind.Utc }, DateTimeOffset time) => time.UtcDateTime,
            (DateTime { Kind: DateTimeKind.Utc }, DateTime { Kind: DateTimeKind.Local } time) => time.ToUniversalTime(),
            _ => bound,
        };
        if (converted is null)
        {
            return null;
        }

        if (key is not null && KindOf(key) != KindOf(converted))
        {
            throw new ArgumentException(
                $"The index '{_index.Name}' is sorted by a {KindOf(key)}, but the bound is a {KindOf(converted)}. Pass a {KindOf(key)}.",
                name);
        }

        return RecordIndex.ScoreOf(converted);
    }
}
