namespace AspireRedis.Coordination;

/// <summary>Describes the leases on the nodes of a <see cref="RedlockProvider"/>. Safe for concurrent use.</summary>
internal sealed class RedlockInspector(RedlockNodeSet nodes) : ILeaseInspector
{
    public async Task<LeaseStatus> DescribeAsync(string resource, CancellationToken cancellationToken = default)
    {
        LeaseKeys.Validate(resource);
        await nodes.WaitForFirstContactAsync(cancellationToken).ConfigureAwait(false);
        var outcome = await nodes.ReadAsync(new LeaseKeys(resource), cancellationToken).ConfigureAwait(false);
        cancellationToken.ThrowIfCancellationRequested();

        // Any two majorities have a node in common. Fewer nodes cannot show that a lease is free.
        var lastToken = outcome.Votes.Max(vote => vote.StoredToken);
        if (outcome.IsGranted)
        {
            return new LeaseStatus(resource, null, null, null, Waiting: 0, lastToken);
        }

        var byHolder = outcome.Votes.Where(vote => vote.Holder is not null).GroupBy(vote => vote.Holder!);
        var votes = byHolder.MaxBy(holder => holder.Count()) ?? throw outcome.ToException(resource);
        long? token = LeaseWaiters.IsOwnerId(votes.Key) ? votes.Max(vote => vote.StoredToken) : null;
        return new LeaseStatus(resource, LeaseInspector.NameOf(votes.Key), token, outcome.ExpiresIn, Waiting: 0, lastToken);
    }
}
