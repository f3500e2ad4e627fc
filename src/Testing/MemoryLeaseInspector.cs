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
        var leases = state.Leases.Named(resource).ToList();
        var lastToken = Math.Max(state.Leases.LastTokenOf(LeaseKeys.Of(resource).Lease!), state.Leases.LastTokenOf(resource));
        if (leases.Where(lease => !lease.IsWaiting).MinBy(RankOf) is not { } holder)
        {
            return new LeaseStatus(resource, null, null, null, Waiting: 0, lastToken);
        }

        var waiters = leases.Count(lease => lease.IsWaiting && RankOf(lease) == RankOf(holder));
        long? token = holder.Kind == LeaseKind.Plain ? holder.FencingToken : null;
        return new LeaseStatus(resource, holder.Holder, token, holder.Remaining, waiters, lastToken);
    }

    // The order in which the inspector for Redis looks at the kinds.
    private static int RankOf(MemoryLease lease) => lease.Family switch
    {
        "shared" => 2,
        "semaphore" => 3,
        _ => lease.Key == lease.Resource ? 1 : 0,
    };
}
