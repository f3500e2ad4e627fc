using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Takes the permits of one partition from Redis, and returns unused ones. It keeps a block of extra permits for later
/// callers; see <see cref="TimedRateLimit.BlockSize"/>. Safe for concurrent use.
/// </summary>
internal sealed class TimedPermits(
    RedisDeployment deployment,
    ScriptGroup group,
    TimedRateLimit limit,
    string key,
    RecentResets resets,
    TimeProvider clock,
    ILogger logger)
{
    private static readonly TimeSpan s_blockLifetime = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private Block? _block;
    private bool _isTakingBlock;

    /// <inheritdoc cref="RecentResets.Count"/>
    public long ResetCount => resets.Count;

    /// <summary>Returns true if this instance has reset the partition after <see cref="ResetCount"/> had a value.</summary>
    public bool IsResetSince(long count) => resets.IsResetSince(key, count);

    /// <summary>Takes permits without a call to Redis. Returns null if the block has too few.</summary>
    public RateLimitDecision? TakeFromBlock(int permits)
    {
        lock (_lock)
        {
            if (_block is null || permits == 0 || permits > Unused(_block))
            {
                return null;
            }

            _block.Left -= permits;
            return _block.Decision;
        }
    }

    public async Task<RateLimitDecision> TakeAsync(int permits, bool reserve)
    {
        RedisValue last = reserve ? "1" : "";
        var wantsBlock = permits > 0 && permits < limit.BlockSize;

        // Only one caller at a time takes a block, so that the limiter never holds two blocks.
        if (!wantsBlock || Interlocked.Exchange(ref _isTakingBlock, true))
        {
            return await CallAsync(permits, last).ConfigureAwait(false);
        }

        try
        {
            var resetCount = ResetCount;
            var ahead = Unused(_block) > 0 ? 0 : limit.BlockSize - permits;
            var decision = await CallAsync(permits, last, ahead).ConfigureAwait(false);
            if (decision.ExtraPermits > 0)
            {
                // Runs outside the caller's trace, which would otherwise last until the permits are returned.
                _ = Background.Start(() => KeepAsync(new Block(decision, resetCount)));
            }

            return decision;
        }
        finally
        {
            Volatile.Write(ref _isTakingBlock, false);
        }
    }

    /// <summary>Returns unused permits to Redis. Never throws.</summary>
    public async Task ReturnAsync(int permits, RedisValue ticket)
    {
        if (permits == 0)
        {
            return;
        }

        try
        {
            await CallAsync(-permits, ticket).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            logger.LogDebug(e, "Could not return unused permits of the rate limit {Policy}.", limit.Policy);
        }
    }

    // After a reset, Redis no longer counts the block, so its permits can be neither used nor returned.
    private int Unused(Block? block) => block is null || IsResetSince(block.ResetCount) ? 0 : block.Left;

    private async Task KeepAsync(Block block)
    {
        lock (_lock)
        {
            _block = block;
        }

        await Task.Delay(s_blockLifetime, clock).ConfigureAwait(false);
        int unused;
        lock (_lock)
        {
            unused = Unused(block);
            block.Left = 0;
        }

        await ReturnAsync(unused, block.Decision.Ticket).ConfigureAwait(false);
    }

    private async Task<RateLimitDecision> CallAsync(int permits, RedisValue last, int ahead = 0)
    {
        var reply = await group.CallAsync(deployment, [key], limit.Arguments(permits, last, ahead)).ConfigureAwait(false);
        return RateLimitDecision.Read(reply);
    }

    private sealed class Block(RateLimitDecision decision, long resetCount)
    {
        public long ResetCount => resetCount;

        public RateLimitDecision Decision { get; } = decision;

        public int Left { get; set; } = decision.ExtraPermits;
    }
}
