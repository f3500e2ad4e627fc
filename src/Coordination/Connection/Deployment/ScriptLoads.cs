using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Chooses the one caller that sends the text of a script which a primary lacks. Safe for concurrent use.</summary>
/// <remarks>
/// After a failover, all calls in flight fail with <c>NOSCRIPT</c>, and a text is many times as large as a call. The chosen caller sends
/// the text with its own arguments. The others send the hash again, so the fate of that caller only decides how long they wait.
/// </remarks>
internal sealed class ScriptLoads
{
    // A caller sends the text itself after this many waits, for example if the script cache keeps being flushed.
    private const int MaxWaits = 3;

    private static readonly TimeSpan s_maxWait = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private readonly Dictionary<string, ScriptLoad> _latestByText = [];
    private long _endedCount;

    /// <summary>Gets the number of loads that have ended. Read it before you send a hash.</summary>
    public long EndedCount => Volatile.Read(ref _endedCount);

    /// <summary>Returns a load if the caller must send the text. Otherwise, waits until it may send the hash again.</summary>
    /// <param name="script">The script that the primary lacks.</param>
    /// <param name="endedBefore">The <see cref="EndedCount"/> from before the hash was sent.</param>
    /// <param name="earlierWaits">The number of times that this call has already got null.</param>
    /// <param name="clock">The clock for the wait.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    public async Task<ScriptLoad?> BeginOrWaitAsync(
        RedisScript script,
        long endedBefore,
        int earlierWaits,
        TimeProvider clock,
        CancellationToken cancellationToken)
    {
        Task<long> ended;
        lock (_lock)
        {
            var latest = _latestByText.GetValueOrDefault(script.Text);
            if (latest is null || latest.HasEndedWithin(endedBefore) || earlierWaits >= MaxWaits)
            {
                var load = new ScriptLoad(() => Interlocked.Increment(ref _endedCount));
                _latestByText[script.Text] = load;
                return load;
            }

            ended = latest.Ended;
        }

        Task waiting = ended.WaitAsync(s_maxWait, clock, cancellationToken);
        await waiting.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return null;
    }
}

/// <summary>One caller's turn to send the text of a script. The caller must end it, even if it sends nothing.</summary>
/// <param name="countEnd">Increases <see cref="ScriptLoads.EndedCount"/>, and returns it.</param>
internal sealed class ScriptLoad(Func<long> countEnd)
{
    private readonly TaskCompletionSource<long> _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public Task<long> Ended => _ended.Task;

    /// <summary>Returns true if this load is among the given number of loads that ended first.</summary>
    public bool HasEndedWithin(long count) => Ended.IsCompleted && Ended.Result <= count;

    /// <summary>Ends the load with the reply to the text, so that the other callers do not wait for this one's replicas.</summary>
    public async Task<RedisResult> EndWithAsync(Task<RedisResult> reply)
    {
        try
        {
            return await reply.ConfigureAwait(false);
        }
        finally
        {
            End();
        }
    }

    public void End()
    {
        if (!Ended.IsCompleted)
        {
            _ended.TrySetResult(countEnd());
        }
    }
}
