namespace AspireRedis.Coordination;

/// <summary>A lease that a <see cref="LeaseQueue"/> has acquired.</summary>
internal sealed class QueuedLease(
    LeaseScript script,
    LeaseReleaser releaser,
    HeldLeases held,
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

    protected override async Task<bool> RenewAsync()
    {
        // In a cluster, the lease may have moved to another shard.
        held.Watch(script.Deployment.PrimaryOf(Waiter.Keys).Connection);
        return (bool)await script.RunAsync("renew", Waiter).ConfigureAwait(false);
    }

    protected override void OnEnded() => held.Remove(this);

    protected override Task<bool> ReleaseAsync() => releaser.ReleaseAsync(Waiter);

    private bool IsExclusiveOn(RedisDeployment deployment) => script.IsExclusive && script.Deployment == deployment;
}
