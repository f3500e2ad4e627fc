namespace AspireRedis.Coordination;

/// <summary>One comparison of this release with Redis.</summary>
/// <param name="Subject">The text that names it in the log.</param>
/// <param name="RunAsync">Returns each difference, with its remedy.</param>
internal sealed record Comparison(string Subject, Func<CancellationToken, Task<IEnumerable<string>>> RunAsync)
{
    /// <summary>Gets the function that recognizes an outage. A comparison that an outage has prevented is repeated.</summary>
    public Func<Exception, bool> IsOutage { get; init; } = RedisFailure.IsOutage;

    /// <summary>Returns one finding with all differences; null if there are none.</summary>
    /// <remarks>A difference can quote the error of a stored record.</remarks>
    public async Task<Finding?> ExamineAsync(CancellationToken cancellationToken)
    {
        var differences = await RunAsync(cancellationToken).ConfigureAwait(false);
        var error = string.Join(' ', differences);
        var text = $"This release does not fit {Subject} in Redis.";
        return error.Length == 0 ? null : new Finding(FindingSeverity.Warning, "Release", $"release:{Subject}", text) { Error = error };
    }
}
