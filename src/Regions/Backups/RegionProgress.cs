namespace AspireRedis.Regions;

/// <summary>Describes the progress of a backup in bytes, or of a restore in keys. Immutable.</summary>
/// <param name="Done">The number of bytes or keys processed so far.</param>
/// <param name="Total">The total number of bytes or keys.</param>
internal sealed record RegionProgress(long Done, long Total);
