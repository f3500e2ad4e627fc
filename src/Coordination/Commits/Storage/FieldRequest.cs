namespace AspireRedis.Coordination;

/// <summary>Selects fields of a hash whose names are numbers.</summary>
/// <param name="Numbers">The fields whose values are needed. The result ends before the first value that does not fit.</param>
internal sealed record FieldRequest(List<long> Numbers)
{
    public const int DefaultMaxBytes = 512 * 1024;

    /// <summary>Gets the fields of which only the version is needed. The result begins with all of them, with empty values.</summary>
    public List<long> Stamps { get; init; } = [];

    /// <summary>Gets the maximum total size of the values.</summary>
    public int MaxBytes { get; init; } = DefaultMaxBytes;

    /// <summary>Gets the number of values that the result has even if they do not fit.</summary>
    public int MinValues { get; init; } = 1;
}
