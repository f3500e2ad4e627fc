namespace AspireRedis.Coordination;

/// <summary>The exception that fails the start of a host whose code cannot work correctly with its Redis.</summary>
/// <remarks>
/// A service that declares no record, handler or job starts on a server that would lose its data. Its commits then throw this exception.
/// If nobody catches the refusal of a start, the program prints the message, and exits with 1. See docs/guides/releases.md.
/// </remarks>
public sealed class ReleaseRefusedException : InvalidOperationException
{
    internal ReleaseRefusedException(string service, IReadOnlyList<string> differences)
        : base($"This release of {service} cannot work with its Redis, and has changed nothing.\n- {string.Join("\n- ", differences)}")
        => Differences = differences;

    /// <summary>Gets each difference between the release and Redis, with its remedy.</summary>
    public IReadOnlyList<string> Differences { get; }

    /// <summary>Returns the type and the message. It omits the stack trace, which would bury the remedies in a log.</summary>
    public override string ToString() => $"{GetType()}: {Message}";
}
