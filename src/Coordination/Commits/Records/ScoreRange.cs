namespace AspireRedis.Coordination;

/// <summary>The scores of an index from a lower bound up to, but not including, an upper bound.</summary>
internal readonly record struct ScoreRange(double From, double Before)
{
    public static ScoreRange All { get; } = new(double.NegativeInfinity, double.PositiveInfinity);

    /// <summary>Returns the range that ends with a score, and includes it.</summary>
    public static ScoreRange UpTo(double score) => All with { Before = Math.BitIncrement(score) };

    public bool Contains(double score) => score >= From && score < Before;
}
