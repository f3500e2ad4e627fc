namespace AspireRedis.Coordination;

/// <summary>The result of the release check.</summary>
/// <param name="Differences">The reasons why this instance cannot work.</param>
/// <param name="Risks">The reasons why the servers would lose its commits.</param>
/// <param name="Hold">The reason why it must not replace other instances yet; null if it may.</param>
internal sealed record ReleaseVerdict(List<string> Differences, List<string> Risks, Finding? Hold = null)
{
    /// <summary>Gets a value indicating whether the release has never been admitted. A restart passes despite the risks.</summary>
    public bool IsNewRelease { get; init; }

    /// <inheritdoc cref="ReleaseCheck.DeclaresData"/>
    public bool DeclaresData { get; init; }

    public List<SkippedStep> Skips { get; init; } = [];

    public List<string> Problems => [.. Differences, .. Risks];

    public bool RefusesCommits => IsNewRelease && Risks.Count > 0;

    public bool IsRefusal => Differences.Count > 0 || (RefusesCommits && DeclaresData);
}

/// <summary>A step of the release check that could not run.</summary>
/// <param name="Subject">The text that names the step.</param>
/// <param name="Reason">The message of its failure.</param>
/// <param name="IsExpected">true if the Redis user lacks a permission, so that another attempt would change nothing.</param>
internal sealed record SkippedStep(string Subject, string Reason, bool IsExpected);
