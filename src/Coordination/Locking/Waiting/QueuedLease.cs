namespace AspireRedis.Coordination;

/// <summary>A lease that a <see cref="LeaseQueue"/> has acquired.</summary>
internal sealed class QueuedLease(
    LeaseScript script,
    LeaseReleaser releaser,
    LeaseWaiter waiter,
    long sentAt,
    TimeProvider clock,
    LeaseTelemetry telemetry)
    : Lease(waiter, sentAt, clock, telemetry)
{
    public string Key => Waiter.Keys[0]!;

    /// <summary>
    /// Gets the value that a write must find in <see cref="Key"/>. After a loss or a release, it matches no lease.
    /// </summary>
    public string Holder => IsHeld ? Waiter.Holder : "lost";

    public override string Family => script.Family;

    /// <summary>Returns the lease behind a handle if it is an exclusive lease on the deployment; otherwise, null.</summary>
    public static QueuedLease? Of(ILease handle, RedisDeployment deployment)
        => handle is ILeaseHandle { Lease: QueuedLease lease } && lease.IsExclusiveOn(deployment) ? lease : null;

    /// <summary>
    /// Renews the lease, and waits until replicas have received the renewal. Because replicas receive writes in order,
    /// they then also have the lease. If this fails, the lease is released.
    /// </summary>
    /// <exception cref="LeaseLostException">The lease was lost before the replicas acknowledged it.</exception>
    /// <exception cref="NotDurableException">Too few replicas acknowledged the lease in time.</exception>
    public async Task ReplicateAsync(DurableWriter writer, CancellationToken cancellationToken)
    {
        try
        {
            var arguments = script.Arguments("renew", Waiter);
            var isRenewed = (bool)await writer
                .EvaluateAsync(script.Script, Waiter.Keys, arguments, Options.Durability, cancellationToken)
                .ConfigureAwait(false);
            if (!isRenewed)
            {
                Lose();
                throw new LeaseLostException(Resource);
            }
        }
        catch
        {
            _ = DisposeAsync().AsTask();
            throw;
        }
    }

    protected override async Task<bool> RenewAsync() => (bool)await script.RunAsync("renew", Waiter).ConfigureAwait(false);

    protected override Task<bool> ReleaseAsync() => releaser.ReleaseAsync(Waiter);

    private bool IsExclusiveOn(RedisDeployment deployment) => script.IsExclusive && script.Deployment == deployment;
}
