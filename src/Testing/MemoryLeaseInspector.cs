using AspireRedis.Coordination;

namespace AspireRedis.Testing;

/// <inheritdoc cref="ILeaseInspector"/>
internal sealed class MemoryLeaseInspector(MemoryState state) : ILeaseInspector
{
    public Task<LeaseStatus> DescribeAsync(string resource, CancellationToken cancellationToken = default)
    {
        return state.CallAsync(() => Describe(resource), cancellationToken);
    }

    private LeaseStatus Describe(string resource)
    {
        LeaseKeys.Validate(resource);
        string key = LeaseKeys.Of(resource).Lease!;
        var leases = state.Leases.Of(key).ToList();
        var holder = leases.Find(lease => !lease.IsWaiting);
        var waiters = leases.Count(lease => lease.IsWaiting);

        return new LeaseStatus(
            resource,
            holder?.Holder,
            holder?.FencingToken,
            holder?.Remaining,
            waiters,
            state.Leases.LastTokenOf(key));
    }
}
