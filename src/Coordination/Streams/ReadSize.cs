using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Chooses how many entries to read, based on the size of earlier entries. Redis can limit only the number of entries, and a hundred large
/// entries could use too much memory.
/// </summary>
internal sealed class ReadSize
{
    /// <summary>
    /// The maximum bytes that one read command should return. A reply exceeds this size only if entries are larger than
    /// expected.
    /// </summary>
    public const long MaxBytes = 4 * 1024 * 1024;

    /// <summary>The size from which publishers report an entry, because a default batch of such entries is too large.</summary>
    public const long LargeEntry = MaxBytes / 100;

    // Assume large entries until the first ones have arrived.
    private long _bytesPerEntry = 1024 * 1024;

    /// <summary>Gets or sets the largest size that publishers have reported. Such entries can follow small ones at any time.</summary>
    public long LargestEntry { get; set; }

    /// <summary>Returns the size of the names and values of an entry.</summary>
    public static long Measure(NameValueEntry[] fields) => fields.Sum(f => f.Name.Length() + f.Value.Length());

    /// <summary>Returns whether a consumer may read more entries of a partition.</summary>
    /// <param name="waitingBytes">The size of its entries that are waiting for a handler.</param>
    /// <param name="count">The number of its unfinished entries.</param>
    /// <param name="maxCount">The value of <see cref="ConsumerGroupOptions.MaxPending"/>.</param>
    public static bool HasRoom(long waitingBytes, int count, int maxCount)
        => waitingBytes < MaxBytes / 2 && count < maxCount;

    /// <summary>Returns the number of entries to read, from 1 to <paramref name="max"/>.</summary>
    /// <param name="max">The maximum number of entries.</param>
    /// <param name="room">The total size that the entries should not exceed, in bytes.</param>
    public int CountToRead(int max, long room = MaxBytes)
    {
        return (int)Math.Clamp(room / Math.Max(_bytesPerEntry, LargestEntry), 1, max);
    }

    /// <summary>Updates the expected size from the entries that were just read.</summary>
    public void Learn(long bytes, int entries)
    {
        if (entries > 0)
        {
            // The expected size shrinks slowly, so that one small entry between large ones does not cause a large read.
            _bytesPerEntry = Math.Max(Math.Max(bytes / entries, _bytesPerEntry / 2), 1);
        }
    }
}
