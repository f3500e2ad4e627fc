using System.Collections;

namespace AspireRedis.Coordination;

/// <summary>Several leases that were acquired together, ordered by name. Dispose the set to release them all.</summary>
/// <remarks>Safe for concurrent use.</remarks>
public sealed class LeaseSet : IReadOnlyList<ILease>, IAsyncDisposable
{
    private readonly List<ILease> _leases = [];

    private LeaseSet()
    {
    }

    /// <summary>Gets the number of leases.</summary>
    public int Count => _leases.Count;

    /// <inheritdoc/>
    public ILease this[int index] => _leases[index];

    /// <summary>Gets the lease with the given name.</summary>
    /// <exception cref="KeyNotFoundException">The set has no lease with this name.</exception>
    public ILease this[string resource]
        => _leases.Find(lease => lease.Resource == resource)
            ?? throw new KeyNotFoundException($"The set has no lease '{resource}'.");

    /// <inheritdoc/>
    public IEnumerator<ILease> GetEnumerator() => _leases.GetEnumerator();

    IEnumerator IEnumerable.GetEnumerator() => GetEnumerator();

    /// <summary>
    /// Releases all leases. Does not throw if Redis is unavailable; the leases then expire on their own.
    /// </summary>
    public ValueTask DisposeAsync()
    {
        var releases = _leases.Select(lease => lease.DisposeAsync().AsTask());
        return new ValueTask(Task.WhenAll(releases));
    }

    internal static async Task<LeaseSet> AcquireAsync(
        ILeaseProvider provider,
        IEnumerable<string> resources,
        LeaseOptions options,
        CancellationToken cancellationToken)
    {
        options = options with { WaitTimeout = options.WaitTimeout ?? LeaseOptions.DefaultOfAcquire.WaitTimeout };
        options.Validate();
        var deadline = new Deadline(TimeProvider.System, options.Wait);

        // All callers use the same order, so no two of them can wait for each other.
        string[] names = [.. resources.Distinct(StringComparer.Ordinal).Order(StringComparer.Ordinal)];
        while (true)
        {
            var set = await AcquireEachAsync(provider, names, options, deadline, cancellationToken).ConfigureAwait(false);

            // A lease can be lost while the call waits for a later one.
            if (set._leases.Find(static lease => !lease.IsHeld) is not { } lost)
            {
                return set;
            }

            await set.DisposeAsync().ConfigureAwait(false);
            if (deadline.HasPassed)
            {
                var obstacle = LeaseNotAcquiredException.LostOnArrival;
                throw new LeaseNotAcquiredException(lost.Resource, options.Wait, obstacle);
            }
        }
    }

    private static async Task<LeaseSet> AcquireEachAsync(
        ILeaseProvider provider,
        string[] names,
        LeaseOptions options,
        Deadline deadline,
        CancellationToken cancellationToken)
    {
        var set = new LeaseSet();
        try
        {
            foreach (var name in names)
            {
                var isEndless = options.WaitTimeout == Timeout.InfiniteTimeSpan;
                var own = isEndless ? options : options with { WaitTimeout = deadline.Remaining };
                var lease = await provider.AcquireAsync(name, own, cancellationToken).ConfigureAwait(false);
                set._leases.Add(lease);
            }

            return set;
        }
        catch
        {
            await set.DisposeAsync().ConfigureAwait(false);
            throw;
        }
    }
}
