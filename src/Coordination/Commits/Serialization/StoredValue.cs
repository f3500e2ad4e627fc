namespace AspireRedis.Coordination;

/// <summary>The value of a key.</summary>
/// <param name="Version">
/// A random text that each write replaces; empty if the key does not exist. A counter would be unsafe, because a
/// failover can set it back, and the same number could then identify two different values.
/// </param>
/// <param name="Value">The value; null if the key does not exist.</param>
internal readonly record struct StoredValue(string Version, ReadOnlyMemory<byte>? Value)
{
    public const int VersionLength = 16;

    public static StoredValue Missing { get; } = new("", null);
}
