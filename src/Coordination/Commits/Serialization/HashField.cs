namespace AspireRedis.Coordination;

/// <summary>A field of a Redis hash. A transaction reads and writes it like a key, by its <see cref="Address"/>.</summary>
internal readonly record struct HashField(string Key, string Name)
{
    public string Address => $"\0{Key}\0{Name}";

    /// <summary>Returns the field that has an address; null for an ordinary key.</summary>
    public static HashField? Parse(string address)
    {
        if (!address.StartsWith('\0'))
        {
            return null;
        }

        // The key can end with a caller's id, which may contain any character.
        var end = address.LastIndexOf('\0');
        return new HashField(address[1..end], address[(end + 1)..]);
    }
}
