namespace AspireRedis.Coordination;

/// <summary>
/// The exception that is thrown when a transaction crosses partitions, or when this instance and Redis have different
/// partitions for a type. Nothing was written.
/// </summary>
/// <param name="message">The message, which names the keys or the type.</param>
public sealed class PartitionException(string message) : InvalidOperationException(message);
