namespace AspireRedis.Coordination;

/// <summary>The sort keys from a lower bound up to, but not including, an upper bound. Null stands for no bound.</summary>
internal readonly record struct SortBounds(IComparable? From, IComparable? Before)
{
    public bool IsUnbounded => From is null && Before is null;

    /// <summary>Gets the scores of all keys within the bounds. At its <see cref="Edges"/>, it can also contain other keys.</summary>
    public ScoreRange Scores
    {
        get
        {
            var from = From is null ? ScoreRange.All.From : SortKey.ScoreOf(From);
            if (Before is null)
            {
                return ScoreRange.All with { From = from };
            }

            var before = SortKey.ScoreOf(Before);
            return new ScoreRange(from, SortKey.SharesScoreWithLowerKeys(Before) ? Math.BitIncrement(before) : before);
        }
    }

    /// <summary>Gets the scores that keys on both sides of a bound can have.</summary>
    public IEnumerable<double> Edges
        => new[] { From, Before }.OfType<object>().Where(SortKey.SharesScoreWithLowerKeys).Select(SortKey.ScoreOf).Distinct();

    /// <summary>Returns the part of these bounds that begins with a key.</summary>
    /// <exception cref="ArgumentException">The key is NaN.</exception>
    public SortBounds NarrowFrom(IComparable key)
    {
        ThrowIfNaN(key);
        return From is null || key.CompareTo(From) > 0 ? this with { From = key } : this;
    }

    /// <summary>Returns the part of these bounds that ends before a key.</summary>
    /// <exception cref="ArgumentException">The key is NaN.</exception>
    public SortBounds NarrowBefore(IComparable key)
    {
        ThrowIfNaN(key);
        return Before is null || key.CompareTo(Before) < 0 ? this with { Before = key } : this;
    }

    public bool Contains(object key)
    {
        if (From is not null && Precedes(key, From))
        {
            return false;
        }

        return Before is null || Precedes(key, Before);
    }

    // Numbers are compared by their scores, so that a list and a count agree beyond 15 digits.
    private static bool Precedes(object key, IComparable bound)
        => SortKey.SharesScoreWithLowerKeys(bound) ? bound.CompareTo(key) > 0 : SortKey.ScoreOf(key) < SortKey.ScoreOf(bound);

    private static void ThrowIfNaN(object key)
    {
        if (double.IsNaN(SortKey.ScoreOf(key)))
        {
            throw new ArgumentException("The bound of a query must be a number, unlike NaN.", nameof(key));
        }
    }
}
