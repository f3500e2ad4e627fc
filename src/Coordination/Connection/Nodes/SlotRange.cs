namespace AspireRedis.Coordination.Connection;

/// <summary>Consecutive slots of a Redis Cluster, including both ends.</summary>
internal readonly record struct SlotRange(int First, int Last)
{
    public int Count => Last - First + 1;

    public bool Contains(int slot) => slot >= First && slot <= Last;

    /// <summary>Returns the range in Redis notation, such as <c>0-5460</c>.</summary>
    public override string ToString() => Count == 1 ? $"{First}" : $"{First}-{Last}";
}
