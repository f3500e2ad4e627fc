namespace AspireRedis.Topology;

/// <summary>A range of consecutive slots in a Redis Cluster. Immutable.</summary>
/// <param name="First">The first slot; the minimum is 0.</param>
/// <param name="Last">The last slot, inclusive; the maximum is 16383.</param>
internal readonly record struct RedisSlotRange(int First, int Last)
{
    /// <summary>Gets the number of slots.</summary>
    public int Count => Last - First + 1;

    /// <summary>Returns the range in Redis format.</summary>
    /// <returns>For example <c>0-5460</c>, or <c>5462</c> for a single slot.</returns>
    public override string ToString() => Count == 1 ? $"{First}" : $"{First}-{Last}";

    public bool Contains(int slot) => slot >= First && slot <= Last;
}
