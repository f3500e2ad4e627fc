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

    private readonly ReplicaMark _mark = new(deployment);

    // Never reset. Otherwise, writes would silently become less durable while a replica is down.
    private volatile bool _hasReplicas;
    private volatile bool _hasReadMark;

    /// <summary>Gets a value indicating whether the <see cref="ReplicaMark"/> is only read. A tool must leave no keys.</summary>
    public bool LeavesNoMark { get; init; }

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

    /// <summary>Marks a primary that has a replica, also after a failover, and even if this instance does not write.</summary>
    public Task NoteReplicasAsync(RedisPrimary primary, IReadOnlyList<ReplicaInfo> replicas, string? runId)
    {
        if (configured is not null || primary.Source.ImpliesReplication || deployment.IsCluster || _mark.HasStored(runId))
        {
            return Task.CompletedTask;
        }

        var hasReplica = IsPlaceholder(replicas) ? _hasReplicas : replicas.Count > 0;
        return hasReplica ? CheckAsync(primary) : Task.CompletedTask;
    }

    // Redis Enterprise always lists this replica, so only WAIT shows whether there is one.
    private static bool IsPlaceholder(IReadOnlyList<ReplicaInfo> replicas)
        => replicas is [{ Node: IPEndPoint listed }] && listed.Address.Equals(IPAddress.Any);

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

        var (_, text) = await primary.InfoAsync("default", CancellationToken.None).AsReadAsync().ConfigureAwait(false);
        var info = NodeFields.OfInfo(text);
        var replicas = ReplicationInfo.Parse(info).InSync;
        var hasReplicas = replicas.Count > 0;
        if (IsPlaceholder(replicas))
        {
            // Ask once, because WAIT blocks all callers.
            hasReplicas = await _hiddenReplicaChecks.GetOrAdd(primary, HasHiddenReplicaAsync).ConfigureAwait(false);
        }

        if (hasReplicas)
        {
            _hasReplicas = true;
        }

        // In a cluster, a mark would make each shard depend on the shard with the mark.
        if (deployment.IsCluster || info.Find("run_id") is not { } runId)
        {
            return;
        }

        if (!hasReplicas)
        {
            await ReadMarkOnceAsync(primary, runId).ConfigureAwait(false);
        }
        else if (!LeavesNoMark)
        {
            await _mark.TryStoreAsync(primary, runId).ConfigureAwait(false);
        }
    }

    // This instance sees later replicas itself.
    private async Task ReadMarkOnceAsync(RedisPrimary primary, string runId)
    {
        if (!_hasReadMark && await _mark.ExistsAsync(primary, runId).ConfigureAwait(false))
        {
            _hasReplicas = true;
        }

        _hasReadMark = true;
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
