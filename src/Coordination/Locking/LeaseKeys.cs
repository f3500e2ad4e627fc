using System.Text;
using System.Text.RegularExpressions;
using AspireRedis.Coordination.Common;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// The Redis keys of a lease. They share a hash tag, so that a script can use all of them in a Redis Cluster.
/// </summary>
internal readonly partial struct LeaseKeys
{
    // The other keys of a lease end with these suffixes, so a lease name with a hash tag must not end with one of them.
    private static readonly string[] s_reservedSuffixes
        = [":fence", ":queue", ":holders", ":permits", ":shared", ":semaphore"];

    private readonly string _resource;
    private readonly string _stem;
    private readonly string _end;

    /// <param name="resource">The key of the lease.</param>
    public LeaseKeys(string resource)
    {
        _resource = resource;
        var tagged = HashTag.IndexIn(resource) >= 0;
        _stem = tagged ? resource : AddHashTag(resource);

        // "a" and "{a}" are both valid keys. The trailing colon keeps their other keys distinct.
        _end = tagged && resource[0] == '{' && resource[^1] == '}' ? ":" : "";
    }

    /// <summary>
    /// Gets the key that stores the owner and the fencing token. It expires with the lease. Clients that do not use
    /// this library use the same key.
    /// </summary>
    public RedisKey Lease => _resource;

    /// <summary>Gets the key that stores the last fencing token. It outlives the lease.</summary>
    public RedisKey Fence => Companion("fence");

    /// <summary>Gets the key of the queue, a sorted set of waiters in order of arrival.</summary>
    public RedisKey Queue => Companion("queue");

    /// <summary>Returns the keys of an exclusive lease.</summary>
    public static LeaseKeys Of(string resource, LeaseOptions? options = null)
        => new(options is { UseNameAsKey: true } ? resource : HashTag.OrDefault(resource));

    /// <summary>Returns an additional key for the lease, in the same slot.</summary>
    public RedisKey Companion(string suffix) => string.Concat(_stem, ":", suffix, _end);

    /// <summary>Returns true if a key may store the last fencing token of a lease.</summary>
    private static bool IsFence(string key)
    {
        var hasSuffix = key.EndsWith(":fence", StringComparison.Ordinal)
            || key.EndsWith("}:fence:", StringComparison.Ordinal);
        return hasSuffix && HashTag.IndexIn(key) >= 0;
    }

    /// <summary>Returns the key of the lease whose last fencing token has this key; null for any other key.</summary>
    public static string? LeaseOfFence(string key)
    {
        if (!IsFence(key))
        {
            return null;
        }

        var stem = key[..key.LastIndexOf(":fence", StringComparison.Ordinal)];
        string[] candidates = [stem, stem[1..^1]];
        return Array.Find(candidates, lease => new LeaseKeys(lease).Fence == key);
    }

    /// <summary>Returns the prefix of the keys in which transactions store the highest fencing token of a lock.</summary>
    /// <remarks>The name comes first, so that an ACL rule can match it. Its hash tag must not determine the slot.</remarks>
    public static string FencePrefixOf(string name)
        => "fence:" + name.Replace("%", "%25", StringComparison.Ordinal).Replace("{", "%7B", StringComparison.Ordinal);

    /// <exception cref="ArgumentException">
    /// The name is empty, too long or reserved, and is not the key of another library.
    /// </exception>
    public static void Validate(string resource, LeaseOptions? options = null)
    {
        ArgumentNullException.ThrowIfNull(resource);

        if (options is not { UseNameAsKey: true } && FindFault(resource) is { } fault)
        {
            throw new ArgumentException(
                $"{fault} Use {nameof(LeaseName)}.{nameof(LeaseName.From)} to create a valid name from any text.",
                nameof(resource));
        }
    }

    /// <summary>Returns the reason why a lease name is invalid; null if it is valid.</summary>
    public static string? FindFault(string resource)
    {
        if (string.IsNullOrWhiteSpace(resource))
        {
            return "A lease name must not be empty.";
        }

        if (Encoding.UTF8.GetByteCount(resource) > InputLimits.MaxLockNameBytes)
        {
            return $"A lease name must not be longer than {InputLimits.MaxLockNameBytes} bytes.";
        }

        // The other keys of a lease always have a hash tag. If the lease name has the form "{a}", they also end with a
        // colon.
        if (HashTag.IndexIn(resource) < 0)
        {
            return null;
        }

        var name = resource.EndsWith(':') ? resource.AsSpan(..^1) : resource;
        foreach (var suffix in s_reservedSuffixes)
        {
            if (name.EndsWith(suffix, StringComparison.Ordinal))
            {
                return $"The lease name '{resource}' is invalid: names that have a hash tag and end with '{suffix}' "
                    + "are reserved for the library's own keys.";
            }
        }

        if (KeyOfData().IsMatch(resource))
        {
            return $"The lease name '{resource}' is invalid: it has the form of the key of a record or a stream. "
                + "Begin it with 'lock:', or put a slash after its hash tag.";
        }

        return null;
    }

    /// <summary>
    /// Returns the part of a name before its hash tag, such as <c>inventory_lock</c>; null if there is none.
    /// </summary>
    public static string? Family(string resource)
    {
        var family = resource.AsSpan(0, Math.Max(0, HashTag.IndexIn(resource))).TrimEnd(':');
        return family.IsEmpty ? null : family.ToString();
    }

    /// <summary>
    /// Matches <c>NAME:TAG</c> and <c>NAME:TAG:ID</c> with the hash tag of a partition. Otherwise, a caller's id could make
    /// the lease <c>member:ID</c> overwrite a record of the type <c>member</c>.
    /// </summary>
    [GeneratedRegex(@"^(?!lock:|ratelimit:)[^{]+:\{(default|[^{}]+:[0-9]+)\}(:|\z)")]
    private static partial Regex KeyOfData();

    /// <summary>Adds a hash tag that selects the same slot as the key itself.</summary>
    private static string AddHashTag(string key)
    {
        if (key.Length == 0 || key.Contains('}', StringComparison.Ordinal))
        {
            return HashTag.Of(key) + key;
        }

        return $"{{{key}}}";
    }
}
