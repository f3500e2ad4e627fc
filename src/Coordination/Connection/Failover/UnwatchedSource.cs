namespace AspireRedis.Coordination.Connection;

/// <summary>The source of a primary whose failovers the library does not follow, as on the application's own connection.</summary>
internal sealed class UnwatchedSource : IPrimarySource;
