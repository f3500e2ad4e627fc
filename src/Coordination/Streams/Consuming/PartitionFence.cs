using System.Diagnostics.CodeAnalysis;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Makes Redis reject scripts from an instance that has lost its partition. Safe for concurrent use.</summary>
/// <remarks>
/// Each script includes the fencing token of the partition's lease. After the next owner has run a script with its higher token, Redis
/// rejects late scripts from the former owner.
/// </remarks>
/// <param name="key">The key of the hash that stores the highest token, in the same cluster slot as the partition.</param>
/// <param name="lease">The lease of the partition.</param>
[SuppressMessage("Design", "CA1001:Types that own disposable fields should be disposable",
    Justification = "A source without a timer or a wait handle has nothing to dispose, and others hold its token.")]
internal sealed class PartitionFence(string key, ILease lease)
{
    private readonly CancellationTokenSource _lost = new();

    public string Key => key;

    public ILease Lease => lease;

    public long Token => lease.FencingToken;

    /// <summary>Gets a token that is cancelled when the lease is lost or another instance has taken over the partition.</summary>
    public CancellationToken Lost => _lost.Token;

    /// <summary>Gets whether Redis has rejected a script because another instance has taken over the partition.</summary>
    public bool WasRefused { get; private set; }

    /// <summary>Gets a value indicating whether this instance no longer owns the partition.</summary>
    public bool IsLost => WasRefused || !lease.IsHeld;

    /// <summary>Cancels <see cref="Lost"/>.</summary>
    public void Lose() => _ = _lost.CancelAsync();

    /// <summary>Runs a script with the fencing token. Without a fence, runs the script unchanged.</summary>
    /// <exception cref="LeaseLostException">Another instance has taken over the partition; nothing was changed.</exception>
    public static async ValueTask<RedisResult> EvaluateAsync(
        PartitionFence? fence,
        RedisScript script,
        RedisKey[] keys,
        RedisValue[] arguments,
        Func<RedisScript, RedisKey[], RedisValue[], ValueTask<RedisResult>> evaluateAsync)
    {
        if (fence is null)
        {
            return await evaluateAsync(script, keys, arguments).ConfigureAwait(false);
        }

        try
        {
            return await evaluateAsync(script.Fenced, [.. keys, fence.Key], [.. arguments, fence.Token])
                .ConfigureAwait(false);
        }
        catch (RedisServerException e) when (e.HasCode("ASPIREREDIS_FENCED"))
        {
            fence.WasRefused = true;
            fence.Lose();
            throw new LeaseLostException(fence.Lease.Resource);
        }
    }
}
