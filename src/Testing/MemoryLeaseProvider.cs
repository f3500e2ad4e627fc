using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Testing;

/// <summary>Acquires the leases of one kind.</summary>
/// <param name="state">The data.</param>
/// <param name="kind">The kind.</param>
/// <param name="owner">The service that the host disposes; null for this provider itself.</param>
internal sealed class MemoryLeaseProvider(MemoryState state, LeaseKind kind, object? owner = null)
    : ILeaseProvider, IDisposable
{
    public void Dispose() => state.Change(() => state.Leases.Abandon(this));

    public async Task<ILease?> TryAcquireAsync(
        string resource,
        LeaseOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        options = LeaseOptions.ValidCopyOf(options);
        LeaseKeys.Validate(resource, options);
        cancellationToken.ThrowIfCancellationRequested();

        // The caller is in the queue before this method returns its task, so a test controls the order of the waiters.
        var request = state.Change(() =>
        {
            var lease = new MemoryLease(state, owner ?? this, resource, kind, options);
            return state.Leases.Add(lease);
        });

        try
        {
            return await request.Result.WaitAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (OperationCanceledException)
        {
            await request.DisposeAsync().ConfigureAwait(false);
            throw;
        }
    }
}

/// <summary>Provides reader/writer locks and semaphores.</summary>
internal sealed class MemoryLeaseProviders(MemoryState state) : ISharedLeaseProvider, ISemaphoreProvider, IDisposable
{
    public ILeaseProvider Shared => new MemoryLeaseProvider(state, new("shared", IsShared: true), this);

    public ILeaseProvider Exclusive => new MemoryLeaseProvider(state, new("shared"), this);

    public void Dispose() => state.Change(() => state.Leases.Abandon(this));

    public ILeaseProvider WithPermits(int permits)
    {
        OptionRange.Check(permits, 1, ISemaphoreProvider.MaxPermits);
        return new MemoryLeaseProvider(state, new("semaphore", Permits: permits), this);
    }
}
