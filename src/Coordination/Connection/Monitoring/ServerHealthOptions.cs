namespace AspireRedis.Coordination;

/// <summary>Options for the rules about servers. The configuration section is <c>Redis:Health</c>.</summary>
internal sealed class ServerHealthOptions
{
    /// <summary>
    /// Gets or sets a value indicating whether a primary must have an append-only file with appendfsync always. Default true. Set it
    /// to false if your vendor protects the data in another way, or if you can afford to lose it.
    /// </summary>
    public bool RequireAppendOnlyFile { get; set; } = true;

    /// <summary>Gets or sets the minimum free space, in bytes, on the disk with a server's data.</summary>
    internal long MinFreeDisk { get; set; } = 1024 * 1024 * 1024;
}
