using System.Text;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>Identifies one attempt in the value of its claim: a random id, and then the name of its region.</summary>
/// <param name="region">The region of this instance, or null if it has none.</param>
internal sealed class ClaimOwner(string? region)
{
    private const int IdLength = 16;

    public byte[] Value { get; } = [.. Guid.NewGuid().ToByteArray(), .. Encoding.UTF8.GetBytes(region ?? "")];

    /// <summary>Returns true if this attempt must wait for a stored claim.</summary>
    public bool MustWaitFor(ReadOnlyMemory<byte>? claim)
    {
        if (claim is not { } held)
        {
            return false;
        }

        // The deployment has no regions, or the claim is from version 0.3.
        if (held.Length <= IdLength)
        {
            return true;
        }

        // A region that is no longer active cannot release its claim, so that claim counts as expired.
        return held.Span[IdLength..].SequenceEqual(Value.AsSpan(IdLength));
    }
}
