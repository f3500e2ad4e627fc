using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Keeps handlers from starting after one has asked the whole group to wait. Safe for concurrent use.</summary>
internal sealed class GroupHold(TimeProvider clock)
{
    private const string Work = "hold back its other instances";

    private static readonly RedisScript s_hold = RedisScript.Load<GroupHold>("hold-group", repeatable: true);

    private volatile Hold? _current;

    // The calls of BeginAsync that have started, and those that have ended.
    private int _begun;
    private int _stored;

    public bool IsActive => RemainingOf(_current) > TimeSpan.Zero;

    /// <summary>Holds back this partition at once, and then all partitions in all instances.</summary>
    public async Task BeginAsync(GroupContext group, TimeSpan duration)
    {
        Interlocked.Increment(ref _begun);
        if (duration > RemainingOf(_current))
        {
            Set(duration);
        }

        try
        {
            await Task.WhenAll(group.AllParts.Select(StoreAsync)).ConfigureAwait(false);
            group.Clear(Work);
        }
        catch (Exception e)
        {
            group.Report(Work, e);
        }
        finally
        {
            Interlocked.Increment(ref _stored);
        }

        Task StoreAsync(StreamPart part)
        {
            var channel = group.Deployment.ChannelPrefix + StreamKeys.ChannelOf(part.Key);
            RedisValue[] arguments = [(long)duration.TotalMilliseconds, channel];
            return group.Deployment.EvaluateAsync(
                s_hold, [StreamKeys.HoldOf(part.Key, group.Options.Group)], arguments);
        }
    }

    /// <summary>Replaces the local wait time with the one that is stored in Redis.</summary>
    /// <param name="readAsync">Returns the remaining time of the hold in Redis; null if there is none.</param>
    public async Task RefreshAsync(Func<Task<TimeSpan?>> readAsync)
    {
        var storedBefore = Volatile.Read(ref _stored);
        var remaining = await readAsync().ConfigureAwait(false);

        // If Redis was read before a new hold was stored there, the empty result must not end that hold.
        if (remaining is not null || Volatile.Read(ref _begun) == storedBefore)
        {
            Set(remaining);
        }
    }

    public async ValueTask WaitAsync(CancellationToken cancellationToken)
    {
        while (_current is { } hold)
        {
            var remaining = RemainingOf(hold);
            if (remaining < TimeSpan.FromMilliseconds(1))
            {
                return;
            }

            var waiting = hold.Replaced.Task.WaitAsync(remaining, clock, cancellationToken);
            await waiting.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            cancellationToken.ThrowIfCancellationRequested();
        }
    }

    private void Set(TimeSpan? duration)
    {
        var next = duration is null ? null : new Hold(clock.GetTimestamp(), duration.Value);
        Interlocked.Exchange(ref _current, next)?.Replaced.SetResult();
    }

    private TimeSpan RemainingOf(Hold? hold)
    {
        return hold is null ? TimeSpan.Zero : hold.Duration - clock.GetElapsedTime(hold.StartedAt);
    }

    private sealed record Hold(long StartedAt, TimeSpan Duration)
    {
        public TaskCompletionSource Replaced { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
