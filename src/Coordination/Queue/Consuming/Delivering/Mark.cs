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
/// <param name="DeliveryId">The text that identifies the group and the event. It is the same for duplicates.</param>
internal sealed record Mark(string Partition, string DeliveryId)
{
    public const string Handled = "handled";

    // The acknowledgement shortens this time to the DeduplicationPeriod. Without a maximum, the marks of deleted groups
    // and dead letters would stay for ever.
    private static readonly TimeSpan s_maxAge = TimeSpan.FromDays(400);

    public string Key { get; } = $"handled:{Partition}:{DeliveryId}";

    public static Mark Of(string partition, string stream, string? eventName, EventContext context)
    {
        var identity = $"{context.Generation}:{StreamKeys.Escape(eventName ?? "")}:{context.EventId}";
        var hash = SHA256.HashData(Encoding.UTF8.GetBytes(identity));
        var shortHash = Base64Url.EncodeToString(hash.AsSpan(0, 16));
        return new Mark(partition, $"{stream}:{StreamKeys.Escape(context.Group)}:{shortHash}");
    }

    /// <summary>Returns the value; null if there is no mark.</summary>
    public async Task<string?> ReadAsync(Transaction tx)
    {
        tx.Use(Key);
        var stored = await tx.ReadAsync(Key).ConfigureAwait(false);
        return stored is { } value ? Encoding.UTF8.GetString(value.Span) : null;
    }

    public void Write(Transaction tx, string value) => tx.Write(Key, Encoding.UTF8.GetBytes(value), s_maxAge);
}
