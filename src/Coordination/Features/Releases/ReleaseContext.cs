namespace AspireRedis.Coordination;

/// <summary>The inputs that all rules of one release check share.</summary>
/// <param name="Facts">The facts of the service's earlier releases.</param>
/// <param name="IsNewRelease">false for a restart or a rollback.</param>
/// <param name="Removals">The names that the release has declared as removed.</param>
/// <param name="Sample">The stored records.</param>
internal sealed record ReleaseContext(List<Fact> Facts, bool IsNewRelease, Removals Removals, RecordSample Sample);
