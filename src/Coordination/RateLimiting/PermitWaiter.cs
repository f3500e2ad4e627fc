namespace AspireRedis.Coordination;

/// <summary>A caller that is waiting for permits.</summary>
/// <param name="number">The caller's number in the order of arrival.</param>
/// <param name="permits">The number of permits that the caller has requested.</param>
internal sealed class PermitWaiter(long number, int permits)
{
    // Asynchronous, so that the thread that sets the decision does not run the caller's code.
    private readonly TaskCompletionSource<RateLimitDecision> _decision
        = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public long Number => number;

    public int Permits => permits;

    public Task<RateLimitDecision> Decision => _decision.Task;

    public bool TryDecide(RateLimitDecision decision) => _decision.TrySetResult(decision);

    public bool TryCancel(CancellationToken cancellationToken) => _decision.TrySetCanceled(cancellationToken);
}
