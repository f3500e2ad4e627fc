using System.Collections.Concurrent;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Renews the leases of one queue after a failover, so that a holder need not wait for its next renewal to notice a loss.
/// Safe for concurrent use.
/// </summary>
internal sealed class HeldLeases
{
    private readonly ConcurrentDictionary<Lease, bool> _leases = new();
    private readonly ConcurrentDictionary<IConnectionMultiplexer, bool> _connections = new();
    private readonly TaskCompletionSource _drained = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile bool _isDraining;

    public void Add(Lease lease) => _leases[lease] = true;

    public void Remove(Lease lease)
    {
        _leases.TryRemove(lease, out _);
        CompleteIfDrained();
    }

    /// <summary>Renews all leases whenever a connection may have moved to another primary.</summary>
    public void Watch(IConnectionMultiplexer connection)
    {
        // Unlike TryAdd, ContainsKey takes no lock.
        if (!_connections.ContainsKey(connection) && _connections.TryAdd(connection, true))
        {
            connection.ConnectionRestored += RenewAll;
            connection.ConfigurationChanged += RenewAll;
        }
    }

    /// <summary>Waits until each lease is released or lost, and then stops watching the connections.</summary>
    public async Task DrainAsync()
    {
        _isDraining = true;
        CompleteIfDrained();
        await _drained.Task.ConfigureAwait(false);
        foreach (var connection in _connections.Keys)
        {
            connection.ConnectionRestored -= RenewAll;
            connection.ConfigurationChanged -= RenewAll;
        }
    }

    private void CompleteIfDrained()
    {
        if (_isDraining && _leases.IsEmpty)
        {
            _drained.TrySetResult();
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
