namespace AspireRedis.LocalServers;

/// <summary>This machine cannot run the test. The test is skipped, or fails if <see cref="Requires.IsStrict"/>.</summary>
/// <param name="reason">What the test needs, and the remedy.</param>
public sealed class MissingRequirementException(string reason) : Exception(Requires.IsStrict ? reason : SkipToken + reason)
{
    // xunit skips a test whose exception has a message with this prefix. Programs that are no tests also use this library, so it does
    // not reference xunit.
    private const string SkipToken = "$XunitDynamicSkip$";

    public string Reason => reason;
}
