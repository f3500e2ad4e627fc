namespace AspireRedis.Coordination;

/// <summary>The exception that is thrown when a read has waited 5 s for a projection that is still being built.</summary>
/// <remarks>It is transient. A handler, job or step that lets it escape runs again, and uses up no attempt.</remarks>
public sealed class ProjectionNotReadyException : CoordinationException
{
    /// <summary>Initializes a new instance of the <see cref="ProjectionNotReadyException"/> class.</summary>
    /// <param name="projection">The name and version of the projection, such as <c>ticket-row@v2</c>.</param>
    public ProjectionNotReadyException(string projection)
        : base(
            WriteOutcome.NotApplied,
            FailureCause.Timeout,
            $"The projection '{projection}' is still being built. The health check 'records' and IRecordMigrations show the progress.")
    {
    }
}
