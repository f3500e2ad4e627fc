using System.Collections.Concurrent;
using System.Net;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Chooses the durability for callers that specify none: the configured level, or else <see cref="Durability.Replica"/>
/// if the deployment has replicas. Safe for concurrent use.
/// </summary>
internal sealed class DefaultDurability(RedisDeployment deployment, Durability? configured = null)
{
    private static readonly TimeSpan s_checkInterval = TimeSpan.FromSeconds(5);

    // The last check of each primary, and the time at which it began.
    private readonly ConcurrentDictionary<RedisPrimary, (Task Check, long At)> _checks = new();

    private readonly ConcurrentDictionary<RedisPrimary, Task<bool>> _hiddenReplicaChecks = new();

    // Never reset. Otherwise, writes would silently become less durable while a replica is down.
    private volatile bool _hasReplicas;

    /// <summary>Gets the level that the application has configured; null if there is none.</summary>
    public Durability? Configured => configured;

    /// <summary>Returns the level for a write to a key.</summary>
    /// <exception cref="RedisUnavailableException">The primary did not reply.</exception>
    public async ValueTask<Durability> ForAsync(RedisKey key, CancellationToken cancellationToken)
    {
        if (configured is { } level)
        {
            return level;
        }

        var primary = await deployment.PrimaryOfAsync([key], cancellationToken).ConfigureAwait(false);
        if (_hasReplicas || primary.Source.ImpliesReplication)
        {
            return Durability.Replica;
        }

        var deadline = new Deadline(primary.Clock, primary.RetryTimeout);
        try
        {
            await CurrentCheckOf(primary).WaitAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (RedisUnavailableException) when (!deadline.HasPassed)
        {
            // An earlier caller has started that check, so it gave up while this caller still has time.
            var next = CurrentCheckOf(primary);
            await next.WaitAsync(deadline.Remaining, primary.Clock, cancellationToken)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            cancellationToken.ThrowIfCancellationRequested();
            if (!next.IsCompletedSuccessfully)
            {
                throw;
            }
        }

        return _hasReplicas ? Durability.Replica : Durability.Memory;
    }

    private Task CurrentCheckOf(RedisPrimary primary)
    {
        if (!_checks.TryGetValue(primary, out var last)
            || last.Check.IsFaulted
            || primary.Clock.GetElapsedTime(last.At) > s_checkInterval)
        {
            last = (CheckAsync(primary), primary.Clock.GetTimestamp());
            _checks[primary] = last;
        }

        return last.Check;
    }

    private async Task CheckAsync(RedisPrimary primary)
    {
        var capabilities = await primary.CapabilitiesAsync(CancellationToken.None).ConfigureAwait(false);
        if (!capabilities.HasWait)
        {
            return;
        }

        // A cluster also lists the replicas that are cut off from the primary. One of them may have been promoted.
        if (primary.Route?.Primary is { } node && primary.Source.EvidenceAbout(node).Replicas.Count > 0)
        {
            _hasReplicas = true;
            return;
        }

        var (_, info) = await primary.InfoAsync("replication", CancellationToken.None).AsReadAsync()
            .ConfigureAwait(false);
        var replicas = ReplicationInfo.Parse(info).InSync;
        var hasReplicas = replicas.Count > 0;

        // Redis Enterprise always lists this replica, so only WAIT shows whether there is one. Ask once, because WAIT
        // blocks all callers.
        if (replicas is [{ Node: IPEndPoint listed }] && listed.Address.Equals(IPAddress.Any))
        {
            hasReplicas = await _hiddenReplicaChecks.GetOrAdd(primary, HasHiddenReplicaAsync).ConfigureAwait(false);
        }

        if (hasReplicas)
        {
            _hasReplicas = true;
        }
    }

    private async Task<bool> HasHiddenReplicaAsync(RedisPrimary primary)
    {
        try
        {
            var acknowledgements = await primary.QueryAsync("WAIT", [1, 1000]).AsReadAsync().ConfigureAwait(false);
            return (long)acknowledgements > 0;
        }
        catch (RedisUnavailableException)
        {
            _hiddenReplicaChecks.TryRemove(primary, out _);
            throw;
        }
    }
}
