using System.Net;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Determines how many replicas must acknowledge the writes to one primary: all that could be promoted.
/// docs/decisions.md explains the reason. Safe for concurrent use.
/// </summary>
/// <param name="follower">
/// The source of the replica list: the Sentinels or the cluster nodes. Null if the deployment has neither, as with a
/// managed service. The policy then assumes that any connected replica could be promoted.
/// </param>
/// <param name="node">The address of the primary.</param>
internal sealed class ReplicaAckPolicy(IPrimarySource? follower, EndPoint node, TimeProvider clock)
{
    // The time for which a reply to ROLE is valid. Sentinel checks its state every 100 ms, and never discovers and
    // promotes a replica in the same check.
    private static readonly TimeSpan s_roleLifetime = TimeSpan.FromMilliseconds(100);

    private readonly Lock _lock = new();

    // The replicas in the replies to ROLE, by name. Each value is the time until which the replica's last reply is
    // valid. Replicas that have disconnected stay in this dictionary, because one of them may have been promoted.
    private readonly Dictionary<string, long> _seen = new(StringComparer.Ordinal);
    private long _refreshedAt;
    private PromotableCount _promotable;
    private int _connected;

    /// <summary>
    /// Gets a value indicating whether the server has <c>ROLE</c>. Otherwise, its replicas cannot be counted.
    /// </summary>
    public bool HasRole { get; init; } = true;

    /// <summary>Gets the address of the primary.</summary>
    public EndPoint Node => node;

    /// <summary>Gets the number of replicas that could be promoted; 0 if it is not known.</summary>
    public int PromotableReplicas
    {
        get
        {
            lock (_lock)
            {
                return follower is null ? _connected : Count().Count;
            }
        }
    }

    /// <summary>
    /// Gets a value indicating whether some replicas are never promoted. <c>WAIT</c> counts them too, so its result
    /// alone is not sufficient.
    /// </summary>
    public bool HasExcludedReplicas
    {
        get
        {
            lock (_lock)
            {
                return Count().Excluded is { Count: > 0 };
            }
        }
    }

    /// <summary>
    /// Gets a value indicating whether the primary must be asked for its replicas (<c>ROLE</c>). This is necessary if
    /// the last reply is too old, or if a Sentinel lists a replica that the reply did not contain. It is always
    /// necessary if some replicas are never promoted, because only <c>ROLE</c> shows which replicas have acknowledged
    /// the writes.
    /// </summary>
    public bool NeedsRefresh
    {
        get
        {
            lock (_lock)
            {
                if (!HasRole)
                {
                    return false;
                }

                return IsStale()
                    || clock.GetElapsedTime(_refreshedAt) > s_roleLifetime
                    || Count().Excluded is { Count: > 0 };
            }
        }
    }

    /// <summary>
    /// Gets a value indicating whether the last reply to <c>ROLE</c> is outdated regardless of its age. This is the
    /// case if a Sentinel has reported another replica since, or if the primary did not answer.
    /// </summary>
    public bool HasChanged
    {
        get
        {
            lock (_lock)
            {
                return IsStale();
            }
        }
    }

    /// <summary>
    /// Returns how many of the replicas that could be promoted have acknowledged all writes up to an offset.
    /// </summary>
    /// <param name="role">The primary's reply.</param>
    /// <param name="offset">The offset in the replication stream.</param>
    public int CountAcknowledged(PrimaryRole role, long offset)
    {
        lock (_lock)
        {
            var excluded = Count().Excluded ?? [];
            return role.Replicas.Count(replica => replica.Offset >= offset && !excluded.Contains(replica.Name));
        }
    }

    /// <summary>Asks the primary for its replicas and stores them.</summary>
    /// <param name="database">A connection to the primary.</param>
    /// <returns>The reply; null if the server does not answer or is no longer the primary.</returns>
    public async Task<PrimaryRole?> RefreshAsync(IDatabase database)
    {
        var sentAt = clock.GetTimestamp();
        var role = database.ExecuteAsync("ROLE");
        await ((Task)role).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        var answer = role.IsCompletedSuccessfully ? await role.ConfigureAwait(false) : null;
        if (answer is not { Length: 3 } || (string?)answer[0] != "master")
        {
            Invalidate();
            return null;
        }

        var replicas = ((RedisResult[])answer[2]!).Select(replica => ($"{replica[0]}:{replica[1]}", (long)replica[2]));
        var answered = new PrimaryRole(Offset: (long)answer[1], [.. replicas]);

        // Until this reply expires, count these replicas even if a Sentinel reports one of them as disconnected.
        var until = clock.GetTimestamp() + (long)(s_roleLifetime.TotalSeconds * clock.TimestampFrequency);
        lock (_lock)
        {
            foreach (var (name, _) in answered.Replicas)
            {
                _seen[name] = until;
            }

            _promotable = default;
            _refreshedAt = sentAt;
            _connected = answered.Replicas.Count;
        }

        return answered;
    }

    /// <summary>
    /// Discards the last reply to <c>ROLE</c>, for example if too few replicas acknowledged a write. The replicas from
    /// earlier replies are still included in the count.
    /// </summary>
    public void Invalidate()
    {
        lock (_lock)
        {
            _refreshedAt = 0;
        }
    }

    private bool IsStale() => HasRole && follower is not null && (_refreshedAt == 0 || !Count().IsComplete);

    /// <summary>
    /// Returns the replicas that could be promoted. The result is cached until a Sentinel reports a change, because
    /// every write needs it.
    /// </summary>
    private PromotableCount Count()
    {
        if (follower is not null && !follower.IsCurrent(_promotable))
        {
            _promotable = follower.PromotableReplicasOf(node, _seen);
        }

        return _promotable;
    }
}

/// <summary>A primary's reply to <c>ROLE</c>.</summary>
/// <param name="Offset">The offset at which the primary's replication stream ends.</param>
/// <param name="Replicas">The replicas, each with the offset that it has acknowledged.</param>
internal sealed record PrimaryRole(long Offset, IReadOnlyList<(string Name, long Offset)> Replicas);
