using AspireRedis.Coordination;
using AspireRedis.Coordination.Diagnostics;

namespace AspireRedis.Testing;

/// <summary>Acquires the leases of one kind.</summary>
internal sealed class MemoryLeaseProvider(MemoryState state, LeaseKind kind) : ILeaseProvider
{
    public async Task<ILease?> TryAcquireAsync(string resource, LeaseOptions? options = null, CancellationToken cancellationToken = default)
    {
        options ??= LeaseOptions.Default;
        options.Validate();
        LeaseKeys.Validate(resource, options);
        cancellationToken.ThrowIfCancellationRequested();
        // The caller is in the queue before this method returns its task, so a test controls the order of the waiters.
        var request = state.Change(() => state.Leases.Add(new MemoryLease(state, resource, kind, options with { })));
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
internal sealed class MemoryLeaseProviders(MemoryState state) : ISharedLeaseProvider, ISemaphoreProvider
{
    public ILeaseProvider Shared { get; } = new MemoryLeaseProvider(state, new("shared", IsShared: true));

    public ILeaseProvider Exclusive { get; } = new MemoryLeaseProvider(state, new("shared"));

    public ILeaseProvider WithPermits(int permits)
    {
        OptionRange.Check(permits, 1, SemaphoreProvider.MaxPermits);
        return new MemoryLeaseProvider(state, new("semaphore", Permits: permits));
    }
}
