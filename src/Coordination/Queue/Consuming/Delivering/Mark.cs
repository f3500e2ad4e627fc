using System.Buffers.Text;
using System.Security.Cryptography;
using System.Text;

namespace AspireRedis.Coordination.Queue;

/// <summary>The key that records a group's final commit for an event. That commit both checks and sets it.</summary>
/// <remarks>
/// The value is <see cref="Handled"/>. An <see cref="IGiveUpHandler{T}"/> stores the id of its entry instead, which
/// still lets the handler commit the requeued dead letter.
/// </remarks>
/// <param name="Partition">The hash tag of the final commit.</param>
/// <param name="Group">The text that identifies the stream and the group.</param>
/// <param name="Hash">The hash of the event's identity. It is the same for duplicates.</param>
internal sealed record Mark(string Partition, string Group, string Hash)
{
    public const string Handled = "handled";

    // These 84 bits make a collision less likely than 1 in 10^9 among 10^8 marks. Redis allocates 16 bytes for them.
    public const int StoredHashLength = 14;

    // The acknowledgement shortens this time to the DeduplicationPeriod. Without a maximum, the marks of deleted groups
    // and dead letters would stay for ever.
    private static readonly TimeSpan s_maxAge = TimeSpan.FromDays(400);

    public MarkKey Place { get; } = new($"handled:{Partition}:{Group}", Hash[..StoredHashLength]);

    /// <summary>Gets the text that identifies the group and the event.</summary>
    public string DeliveryId => $"{Group}:{Hash}";

    public static Mark Of(string partition, string stream, string? eventName, EventContext context)
    {
        var identity = $"{context.Generation}:{StreamKeys.Escape(eventName ?? "")}:{context.EventId}";
        Span<byte> hash = stackalloc byte[SHA256.HashSizeInBytes];
        SHA256.HashData(Encoding.UTF8.GetBytes(identity), hash);
        var shortHash = Base64Url.EncodeToString(hash[..16]);
        return new Mark(partition, $"{stream}:{StreamKeys.Escape(context.Group)}", shortHash);
    }

    /// <summary>Saves the read of a mark that usually does not exist. The commit still checks it.</summary>
    public void AssumeMissing(Transaction tx) => tx.Assume(Place, StoredValue.Missing);

    /// <summary>Returns the value; null if there is no mark.</summary>
    public async Task<string?> ReadAsync(Transaction tx)
    {
        tx.Use(Place.Key);
        var stored = await tx.ReadAsync(Place).ConfigureAwait(false);
        return stored is { } value ? Encoding.UTF8.GetString(value.Span) : null;
    }

    public void Write(Transaction tx, string value) => tx.Write(Place, Encoding.UTF8.GetBytes(value), s_maxAge);
}
