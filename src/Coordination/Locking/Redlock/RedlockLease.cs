namespace AspireRedis.Coordination;

/// <summary>A lease that a majority of the nodes has granted. Renewals also need a majority.</summary>
internal sealed class RedlockLease(
    RedlockNodeSet nodes,
    LeaseWaiter waiter,
    long sentAt,
    TimeProvider clock,
    LeaseTelemetry telemetry)
    : Lease(waiter, sentAt, clock, telemetry)
{
    public override string Family => "redlock";

    protected override async Task<bool> RenewAsync()
    {
        var outcome = await nodes.VoteAsync(Waiter, CancellationToken.None).ConfigureAwait(false);
        if (!outcome.IsGranted && !outcome.IsRefused)
        {
            throw outcome.ToException(Resource);
        }

        return outcome.IsGranted;
    }

    protected override Task<bool> ReleaseAsync() => nodes.ReleaseAsync(Waiter);
}
