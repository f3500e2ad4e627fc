using System.Globalization;
using System.Text;
using AspireRedis.Coordination.Connection;

namespace AspireRedis.Coordination;

/// <summary>Divides records, events and locks into groups that a Redis Cluster can store on different shards.</summary>
/// <remarks>
/// <para>
/// A transaction stays within one partition. Types that use equal <see cref="Partitions"/> can change together if they
/// have the same partition key. For a record or a timer, this key is the id up to its first slash, so <c>order-7</c>
/// and <c>order-7/invoice</c> are in the same partition. You cannot change the name or the count while Redis has data
/// for them.
/// </para>
/// <para>
/// The partition number is the CRC16 (XMODEM, as in Redis Cluster) of the key's UTF-8 bytes, modulo
/// <see cref="Count"/>. Immutable and safe for concurrent use.
/// </para>
/// </remarks>
public sealed record Partitions
{
    /// <summary>The maximum number of partitions.</summary>
    public const int MaxCount = 1024;

    /// <summary>Initializes a new instance.</summary>
    /// <param name="name">The name for hash tags such as <c>{NAME:3}</c>. It must not contain braces.</param>
    /// <param name="count">The number of partitions, from 1 to <see cref="MaxCount"/>.</param>
    /// <exception cref="ArgumentException">
    /// The name is empty or contains a brace, or the number is out of range.
    /// </exception>
    public Partitions(string name, int count)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(name);

        if (name.AsSpan().ContainsAny('{', '}'))
        {
            throw new ArgumentException(
                "The name must not contain braces, because it becomes a part of a hash tag.",
                nameof(name));
        }

        ArgumentOutOfRangeException.ThrowIfLessThan(count, 1);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(count, MaxCount);
        Name = name;
        Count = count;
    }

    /// <summary>Gets the name that is used in hash tags.</summary>
    public string Name { get; }

    /// <summary>Gets the number of partitions.</summary>
    public int Count { get; }

    /// <summary>Returns the number of the partition that a key belongs to, starting at 0.</summary>
    /// <param name="key">A partition key or an id. Only the text before the first slash counts.</param>
    public int NumberOf(string key)
    {
        ArgumentNullException.ThrowIfNull(key);
        return Count == 1 ? 0 : KeySlot.Crc16(Encoding.UTF8.GetBytes(KeyIn(key))) % Count;
    }

    /// <summary>Returns the hash tag of the partition that a key belongs to, such as <c>{orders:3}</c>.</summary>
    /// <inheritdoc cref="NumberOf" path="/param"/>
    public string TagOf(string key) => TagOf(NumberOf(key));

    /// <summary>
    /// Returns the name of a lock in the partition of a key, such as <c>inventory_lock:{products:3}/sofa</c>.
    /// </summary>
    /// <param name="prefix">The start of the name, without braces.</param>
    /// <param name="key">The partition key, which also ends the name.</param>
    public string LockName(string prefix, string key) => $"{prefix}:{TagOf(key)}/{key}";

    internal string TagOf(int number) => string.Create(CultureInfo.InvariantCulture, $"{{{Name}:{number}}}");

    /// <summary>Returns the partition key of an id.</summary>
    internal static string KeyIn(string id)
    {
        var slash = id.IndexOf('/', StringComparison.Ordinal);
        return slash < 0 ? id : id[..slash];
    }
}
