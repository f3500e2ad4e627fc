using AspireRedis.Coordination;

namespace AspireRedis.Testing;

/// <inheritdoc cref="ILeaseInspector"/>
internal sealed class MemoryLeaseInspector(MemoryState state) : ILeaseInspector
{
    public Task<LeaseStatus> DescribeAsync(string resource, CancellationToken cancellationToken = default)
        => state.CallAsync(() => Describe(resource), cancellationToken);

    public Task<IReadOnlyList<LeaseStatus>> DescribeAsync(IEnumerable<string> resources, CancellationToken cancellationToken = default)
        => state.CallAsync<IReadOnlyList<LeaseStatus>>(() => [.. resources.Select(Describe)], cancellationToken);

    private LeaseStatus Describe(string resource)
    {
        LeaseKeys.Validate(resource);
        string key = LeaseKeys.Of(resource).Lease!;
        var holder = state.Leases.Of(key).FirstOrDefault(lease => !lease.IsWaiting);
        return new(resource, holder?.Holder, holder?.FencingToken, holder?.Remaining, state.Leases.Of(key).Count(lease => lease.IsWaiting),
            state.Leases.LastTokenOf(key));
    }
}
