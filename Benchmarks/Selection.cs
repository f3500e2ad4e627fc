namespace AspireRedis.Benchmarks;

/// <summary>The parts of a suite that the option <c>--only</c> selects.</summary>
/// <param name="Words">Words with commas between them. An empty text selects all parts.</param>
internal sealed record Selection(string Words)
{
    public static Selection All { get; } = new("");

    /// <summary>Returns true if the name of a part contains one of the words.</summary>
    public bool Includes(string part) => Words.Split(',').Any(word => part.Contains(word, StringComparison.Ordinal));
}
