namespace AspireRedis.Coordination;

/// <summary>The place of a value that a transaction reads and writes: a key, a field of a hash, or a mark.</summary>
internal readonly union Address(string, HashField, MarkKey) : IEquatable<Address>
{
    /// <summary>Gets the Redis key that has the value.</summary>
    public string Key => this switch
    {
        string key => key,
        HashField hash => hash.Key,
        MarkKey mark => mark.Key,
    };

    public bool Equals(Address other) => Equals(Value, other.Value);

    public override bool Equals(object? obj) => obj is Address other && Equals(other);

    public override int GetHashCode() => Value!.GetHashCode();
}
