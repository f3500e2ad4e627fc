using System.Buffers.Text;
using System.Security.Cryptography;
using System.Text;

namespace AspireRedis.Coordination;

/// <summary>The keys of the <see cref="Marks"/> of one event, job occurrence or request.</summary>
/// <param name="Home">The hash tag of the partition that has the event, the job or the request's key.</param>
/// <param name="Family">The part of the keys that operators and ACL rules see, such as a stream and a group.</param>
/// <param name="Id">The text that identifies the work. It is the same in each attempt.</param>
internal sealed record MarkKeys(string Home, string Family, string Id)
{
    private const int HashLength = 22;

    /// <summary>Gets the name of the sorted set that lists the unfinished work of a group or a job; null if there is none.</summary>
    public string? Owner { get; init; }

    /// <summary>
    /// Gets the score in that sorted set: the group's epoch, which a restart of the group increases, or the number of
    /// the job's occurrence.
    /// </summary>
    public long Generation { get; init; }

    public string HomeKey => KeyIn(Home);

    public string UnfinishedKey => $"handled:{Home}:{Family}:unfinished:{Owner}";

    // Most events are handled without marks, so the id is hashed only on first use.
    private string Hash
    {
        get => field ??= HashOf(Id);
        init;
    }

    public string KeyIn(string partition) => $"handled:{partition}:{Family}:{Hash}";

    public string FieldIn(string partition, string field) => new HashField(KeyIn(partition), field).Address;

    /// <summary>Returns the keys of another member of <see cref="UnfinishedKey"/>.</summary>
    public MarkKeys OfMember(string homeKey) => this with { Hash = homeKey[^HashLength..] };

    private static string HashOf(string id)
    {
        var hash = SHA256.HashData(Encoding.UTF8.GetBytes(id));
        return Base64Url.EncodeToString(hash.AsSpan(0, 16));
    }
}
