using System.Collections.Concurrent;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Renews the leases of one queue after a failover, so that a holder need not wait for its next renewal to notice a loss.
/// Safe for concurrent use.
/// </summary>
internal sealed class HeldLeases
{
    private readonly ConcurrentDictionary<Lease, TaskCompletionSource> _leases = new();
    private readonly ConcurrentDictionary<IConnectionMultiplexer, bool> _connections = new();

    public void Add(Lease lease) => _leases[lease] = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public void Remove(Lease lease)
    {
        if (_leases.TryRemove(lease, out var ended))
        {
            ended.SetResult();
        }
    }

    /// <summary>Renews all leases whenever a connection may have moved to another primary.</summary>
    public void Watch(IConnectionMultiplexer connection)
    {
        if (_connections.TryAdd(connection, true))
        {
            connection.ConnectionRestored += RenewAll;
            connection.ConfigurationChanged += RenewAll;
        }
    }

    /// <summary>Waits until each lease is released or lost, and then stops watching the connections.</summary>
    public async Task DrainAsync()
    {
        await Task.WhenAll(_leases.Values.Select(ended => ended.Task)).ConfigureAwait(false);
        foreach (var connection in _connections.Keys)
        {
            connection.ConnectionRestored -= RenewAll;
            connection.ConfigurationChanged -= RenewAll;
        }
    }

    private void RenewAll(object? sender, EventArgs change)
    {
        foreach (var lease in _leases.Keys)
        {
            lease.RenewNow();
        }
    }
}
