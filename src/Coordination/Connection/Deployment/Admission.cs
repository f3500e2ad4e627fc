namespace AspireRedis.Coordination;

/// <summary>
/// Holds back each command that has a key, until the release check lets this instance work. Without a host, nothing is held back.
/// Safe for concurrent use.
/// </summary>
/// <remarks>All features pass this one place, so a refused instance can neither write nor take work.</remarks>
internal sealed class Admission
{
    private static readonly TimeSpan s_maxWaitForCheck = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan s_pollInterval = TimeSpan.FromMilliseconds(200);
    private static readonly AsyncLocal<bool> s_isExempt = new();

    private volatile Task _granted = Task.CompletedTask;
    private Func<bool> _isProgressing = () => false;

    public bool IsGranted => _granted.IsCompleted;

    /// <summary>Gets or sets the outage that delays the release check; null if there is none.</summary>
    public Exception? Outage { get; set; }

    /// <summary>Gets or sets the function that creates the exception for a commit; null if the servers keep commits.</summary>
    public Func<Exception>? CommitRefusal { get; set; }

    /// <summary>Lets the commands of the calling asynchronous method pass, because it is the release check itself.</summary>
    public static void ExemptCaller() => s_isExempt.Value = true;

    /// <param name="granted">The task that completes with the admission.</param>
    /// <param name="isProgressing">Returns true while Redis is available, and the check only needs more time.</param>
    public void HoldUntil(Task granted, Func<bool> isProgressing)
    {
        _isProgressing = isProgressing;
        _granted = granted;
    }

    /// <exception cref="RedisUnavailableException">The instance was not admitted in time.</exception>
    public async ValueTask WaitAsync(TimeSpan timeout, CancellationToken cancellationToken)
    {
        if (IsGranted || s_isExempt.Value)
        {
            return;
        }

        await _granted.WaitAsync(timeout, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

        // After a slow first connection, the host has started before the check. The wait for that check is no outage.
        var deadline = new Deadline(TimeProvider.System, s_maxWaitForCheck);
        while (!IsGranted && _isProgressing() && !deadline.HasPassed && !cancellationToken.IsCancellationRequested)
        {
            await _granted.WaitAsync(s_pollInterval, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        cancellationToken.ThrowIfCancellationRequested();
        if (!IsGranted)
        {
            throw new RedisUnavailableException(Outage ?? RedisFailure.NotConnected("The release check has not admitted this instance."));
        }
    }
}
