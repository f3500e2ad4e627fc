namespace AspireRedis.Coordination;

/// <summary>
/// Gives the services of a scope access to the lease under which they run. Disposing the scope does not release the
/// lease.
/// </summary>
internal sealed class ScopedLease : ILeaseHandle
{
    public string Resource => Lease.Resource;

    public long FencingToken => Lease.FencingToken;

    public CancellationToken LostToken => Lease.LostToken;

    public bool IsHeld => Lease.IsHeld;

    public TimeSpan Remaining => Lease.Remaining;

    Lease? ILeaseHandle.Lease => (Lease as ILeaseHandle)?.Lease;

    public string Family => ILeaseHandle.FamilyOf(Lease);

    public ILease Lease
    {
        get => field ?? throw new InvalidOperationException("Only leader services and recurring jobs run under a lease.");
        set;
    }

    public LeaseLostException ReportFenceRejection() => Lease.ReportFenceRejection();

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;
}
