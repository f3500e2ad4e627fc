using System.Net;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Sends a group of writes on one connection, followed by a single <c>WAIT</c> command. A write succeeds if the primary
/// has applied it and <c>WAIT</c> reports enough replicas.
/// </summary>
/// <param name="primary">The primary that receives the writes.</param>
/// <param name="connection">The connection to the primary.</param>
/// <param name="options">The options of the <see cref="DurableWriter"/>.</param>
/// <param name="writes">The writes.</param>
internal sealed class CommitRound(
    RedisPrimary primary,
    CommitConnection connection,
    DurableWriterOptions options,
    List<DurableWrite> writes)
{
    private static readonly TimeSpan s_pollInterval = TimeSpan.FromMilliseconds(20);

    private readonly bool _fsync = writes.Exists(write => write.Durability == Durability.Fsync);
    private readonly bool _inherits = writes.Exists(write => write.Inherited is not null);

    /// <summary>Sends the writes. Writes that must be retried stay in the list.</summary>
    /// <returns>false if the connection cannot be reused.</returns>
    public async Task<bool> RunAsync()
    {
        var replies = new Task<RedisResult>[writes.Count];
        for (var i = 0; i < replies.Length; i++)
        {
            replies[i] = writes[i].SendHashAsync(connection.Dedicated);
        }

        var required = RequiredReplicas();

        // Query the replicas before WAIT. A replica may be in sync before the Sentinels know it, and they could promote
        // it soon.
        var role = connection.AckPolicy.NeedsRefresh ? connection.RefreshReplicasAsync() : null;
        try
        {
            return await RunAsync(replies, required, role).ConfigureAwait(false);
        }
        finally
        {
            if (role is not null)
            {
                // The caller may close the connection when this method returns, so wait for the reply.
                await role.ConfigureAwait(false);
            }
        }
    }

    private async Task<bool> RunAsync(Task<RedisResult>[] replies, int required, Task<PrimaryRole?>? role)
    {
        if (writes.Exists(static write => write.WasRefused))
        {
            // If the server refuses these writes again, WAIT would have nothing to wait for, and would block the
            // connection until its timeout.
            await ResendUnknownAsync(replies).ConfigureAwait(false);
            if (!await AnyAppliedAsync(replies).ConfigureAwait(false))
            {
                return await CompleteAsync(replies, default, isFree: true).ConfigureAwait(false);
            }
        }

        // WAIT covers all earlier writes on the same connection.
        var acknowledging = WaitAsync(required);
        await Task.WhenAll((Task[])replies).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        var resent = false;
        if (!Array.TrueForAll(replies, static reply => reply.IsCompletedSuccessfully))
        {
            resent = await ResendUnknownAsync(replies).ConfigureAwait(false);
            if (!await AnyAppliedAsync(replies).ConfigureAwait(false))
            {
                // No write was applied, so the replicas have nothing to acknowledge. The connection can be reused when
                // WAIT has ended.
                var isUsable = await CompleteAsync(replies, default).ConfigureAwait(false);
                if (!isUsable)
                {
                    return false;
                }

                var unused = await acknowledging.ConfigureAwait(false);
                return unused.Failure is null;
            }
        }

        var acknowledgement = await acknowledging.ConfigureAwait(false);
        if (acknowledgement.IsEnough || resent)
        {
            if (role is not null)
            {
                await role.ConfigureAwait(false);
            }
            else if (connection.AckPolicy.HasChanged)
            {
                // A Sentinel has reported a change since the writes were sent.
                await connection.RefreshReplicasAsync().ConfigureAwait(false);
            }

            required = Math.Max(RequiredReplicas(), acknowledgement.Required);
            if (resent || required > acknowledgement.Required)
            {
                acknowledgement = await WaitAsync(required).ConfigureAwait(false);
            }
        }

        if (acknowledgement.IsEnough && (_inherits || connection.AckPolicy.HasExcludedReplicas))
        {
            // The offsets in the reply to ROLE include the writes only if no write was resent after ROLE.
            PrimaryRole? afterWrites = null;
            if (role is not null && !resent)
            {
                afterWrites = await role.ConfigureAwait(false);
            }

            acknowledgement = await VerifyReplicasAsync(acknowledgement, afterWrites?.Offset).ConfigureAwait(false);
        }

        if (!acknowledgement.IsEnough)
        {
            connection.AckPolicy.Invalidate();
        }

        return await CompleteAsync(replies, acknowledgement).ConfigureAwait(false);
    }

    private int RequiredReplicas() => Math.Max(options.Replicas, connection.AckPolicy.PromotableReplicas);

    private Task<Acknowledgement> WaitAsync(int required)
        => connection.WaitAsync(required, options.AcknowledgeTimeout, _fsync);

    /// <summary>
    /// Asks the primary which replicas have the writes. The reply to <c>WAIT</c> is not sufficient if it may include
    /// replicas that are never promoted. <c>WAIT</c> also ignores writes from other connections, such as those that the
    /// old primary received before a switchover.
    /// </summary>
    /// <param name="acknowledgement">The reply to <c>WAIT</c>.</param>
    /// <param name="written">The primary's replication offset after the writes; null if it is not known.</param>
    /// <returns>The reply to <c>WAIT</c> if the required replicas have the writes; otherwise, a failure.</returns>
    private async Task<Acknowledgement> VerifyReplicasAsync(Acknowledgement acknowledgement, long? written)
    {
        var start = primary.Clock.GetTimestamp();
        for (var isFirst = true; ; isFirst = false)
        {
            var role = await connection.RefreshReplicasAsync().ConfigureAwait(false);
            written ??= role?.Offset;
            var count = role is null ? 0 : connection.AckPolicy.CountAcknowledged(role, written!.Value);
            var required = _inherits ? RequiredReplicas() : connection.AckPolicy.PromotableReplicas;
            if (role is not null && count >= required)
            {
                return acknowledgement;
            }

            if (primary.Clock.GetElapsedTime(start) > options.AcknowledgeTimeout)
            {
                return new Acknowledgement(Math.Max(required, 1), count, OnDisk: false);
            }

            // WAIT makes the replicas report their offsets immediately instead of once a second. However, it returns
            // without doing so if enough replicas are already known to have the writes. Therefore, ask for one replica
            // more. Since Redis 7.2, WAIT also ignores writes from other connections, and can still return too early.
            // Therefore, all later calls ask for more replicas than there are.
            var known = role?.Replicas.Count(replica => !isFirst || replica.Offset >= written) ?? 0;
            var more = await connection.WaitAsync(known + 1, s_pollInterval, fsync: false).ConfigureAwait(false);
            if (more.Failure is not null)
            {
                return more;
            }
        }
    }

    /// <summary>Sends the full text of each script that is not in the server's cache.</summary>
    /// <returns>true if any script was sent again. Another <c>WAIT</c> must then follow.</returns>
    private async Task<bool> ResendUnknownAsync(Task<RedisResult>[] replies)
    {
        var resent = false;
        for (var i = 0; i < replies.Length; i++)
        {
            try
            {
                await replies[i].ConfigureAwait(false);
            }
            catch (Exception e)
            {
                if (RedisScript.IsUnknown(e))
                {
                    replies[i] = writes[i].SendTextAsync(connection.Dedicated);
                    resent = true;
                }
            }
        }

        return resent;
    }

    /// <summary>
    /// Returns true if the primary has applied, or may have applied, at least one write. Completes the failed writes
    /// that cannot be retried.
    /// </summary>
    private async Task<bool> AnyAppliedAsync(Task<RedisResult>[] replies)
    {
        var any = false;
        for (var i = 0; i < replies.Length; i++)
        {
            try
            {
                await replies[i].ConfigureAwait(false);
                any = true;
            }
            catch (Exception e) when (RedisFailure.Of(e) == RedisFailureKind.Final)
            {
                writes[i].Fail(e);
            }
            catch (Exception e)
            {
                // If only the reply was lost, the write may have been applied.
                any |= RedisFailure.Of(e) == RedisFailureKind.Unknown;
            }
        }

        return any;
    }

    /// <param name="replies">The replies to the writes.</param>
    /// <param name="acknowledgement">The acknowledgement for the writes that were applied.</param>
    /// <param name="isFree">
    /// true if no <c>WAIT</c> is in progress. The connection can then be reused after a refused write.
    /// </param>
    private async Task<bool> CompleteAsync(
        Task<RedisResult>[] replies,
        Acknowledgement acknowledgement,
        bool isFree = false)
    {
        var usable = acknowledgement.Failure is null;
        var successor = await FindSuccessorAsync(acknowledgement).ConfigureAwait(false);
        var retries = new List<DurableWrite>();
        for (var i = 0; i < replies.Length; i++)
        {
            // Exclude writes at level Fsync. The new primary cannot tell whether writes from another connection are on
            // disk.
            if (successor is not null && replies[i].IsCompletedSuccessfully && writes[i].Durability != Durability.Fsync)
            {
                writes[i].Inherited = (successor, await replies[i].ConfigureAwait(false));
                retries.Add(writes[i]);
                continue;
            }

            var failure = await CompleteAsync(writes[i], replies[i], acknowledgement).ConfigureAwait(false);
            if (failure is not null)
            {
                primary.ReportFailure(failure);

                // If only the slot has moved, the connection can be reused.
                usable &= RedisFailure.Of(failure) == RedisFailureKind.Final
                    || (isFree && failure is RedisServerException)
                    || RedisFailure.IsOnOtherNode(failure);
                if (!writes[i].TryFail(failure, primary.Route, options.RetryTimeout))
                {
                    retries.Add(writes[i]);
                }
            }
        }

        writes.Clear();
        writes.AddRange(retries);
        return usable;
    }

    /// <summary>
    /// After a planned switchover of a shard, returns the new primary if it has verifiably received all writes from the
    /// old primary. Otherwise, returns null.
    /// </summary>
    /// <remarks>
    /// During a switchover, a primary does not request acknowledgements from its replicas. Its <c>WAIT</c> ends when it
    /// is demoted. In Valkey 9, <c>WAIT</c> continues until it times out or the connection is closed.
    /// </remarks>
    private async Task<EndPoint?> FindSuccessorAsync(Acknowledgement acknowledgement)
    {
        if (primary.Source is not ClusterShard shard || acknowledgement.IsEnough)
        {
            return null;
        }

        var isDemoted = RedisFailure.IsUnblocked(acknowledgement.Failure)
            || (shard.Route.IsSwitchingOver && !connection.Node.Equals(shard.Route.Primary));
        if (!isDemoted)
        {
            return null;
        }

        return await shard.FindSuccessorAsync(connection.Node, options.AcknowledgeTimeout).ConfigureAwait(false);
    }

    /// <summary>
    /// Completes a write if its outcome is known. Otherwise, returns the exception from the failed attempt.
    /// </summary>
    private async ValueTask<Exception?> CompleteAsync(
        DurableWrite write,
        Task<RedisResult> reply,
        Acknowledgement acknowledgement)
    {
        RedisResult result;
        try
        {
            result = await reply.ConfigureAwait(false);
        }
        catch (Exception e)
        {
            return e;
        }

        if (acknowledgement.Failure is { } failure)
        {
            var unknown = new RedisOutcomeUnknownException(failure);
            var isRejected = failure is RedisServerException && RedisFailure.Of(failure) == RedisFailureKind.Final;
            if (!isRejected)
            {
                // The connection was lost or the node was demoted during WAIT. The primary applied the write, but a
                // failover may lose it.
                return unknown;
            }

            // The server rejected WAIT itself, for example because a permission is missing. A retry would only repeat
            // the write.
            write.Fail(unknown);
        }
        else if (acknowledgement.IsEnough && (acknowledgement.OnDisk || write.Durability != Durability.Fsync))
        {
            write.Succeed(result, primary.Route);
        }
        else
        {
            write.Fail(
                new NotDurableException(
                    acknowledgement.Required,
                    acknowledgement.Replicas,
                    options.AcknowledgeTimeout,
                    result));
        }

        return null;
    }
}

/// <summary>
/// A connection of a <see cref="CommitQueue"/>, and the state of its server. Other commands must not use it, because
/// <c>WAIT</c> blocks it. <c>WAIT</c> covers only earlier writes on the same connection, so writes are retried as a
/// group, not individually as in <see cref="RedisDeployment"/>.
/// </summary>
internal sealed class CommitConnection(DedicatedConnection connection, ReplicaAckPolicy ackPolicy) : IAsyncDisposable
{
    private Task<string?>? _missing;

    public DedicatedConnection Dedicated => connection;

    public EndPoint Node => connection.Node;

    /// <summary>Gets the policy that determines which replicas must acknowledge the writes.</summary>
    public ReplicaAckPolicy AckPolicy => ackPolicy;

    /// <summary>
    /// Asks the primary for its replicas. Returns null if the server does not answer or is no longer the primary.
    /// </summary>
    public Task<PrimaryRole?> RefreshReplicasAsync() => ackPolicy.RefreshAsync(connection.Database);

    /// <summary>
    /// Waits until the replicas have the writes. If <paramref name="fsync"/> is true, also waits until the writes are
    /// on disk.
    /// </summary>
    public async Task<Acknowledgement> WaitAsync(int required, TimeSpan timeout, bool fsync)
    {
        var milliseconds = (long)timeout.TotalMilliseconds;
        try
        {
            var waiting = connection.Database.ExecuteAsync("WAIT", required, milliseconds);
            var isOnDisk = false;
            if (fsync)
            {
                var synced = await connection.Database.ExecuteAsync("WAITAOF", 1, required, milliseconds)
                    .ConfigureAwait(false);
                isOnDisk = (long)synced[0] >= 1 && (long)synced[1] >= required;
            }

            var replicas = (long)await waiting.ConfigureAwait(false);
            return new Acknowledgement(required, replicas, isOnDisk);
        }
        catch (Exception e)
        {
            return new Acknowledgement(required, 0, OnDisk: false, e);
        }
    }

    /// <summary>
    /// Returns the reason why the server does not support <see cref="Durability.Fsync"/>; null if it does.
    /// </summary>
    public Task<string?> FindMissingFsyncSupportAsync()
        => _missing ??= DurabilitySupport.FindMissingFsyncSupportAsync(connection.Database);

    public ValueTask DisposeAsync() => connection.DisposeAsync();
}

/// <summary>The reply to <c>WAIT</c> and <c>WAITAOF</c>.</summary>
/// <param name="Required">The number of replicas that had to acknowledge the writes.</param>
/// <param name="Replicas">The number of replicas that acknowledged them.</param>
/// <param name="OnDisk">
/// true if enough servers have the writes on disk; false if not, or if this was not requested.
/// </param>
/// <param name="Failure">The exception if there is no reply; otherwise, null.</param>
internal readonly record struct Acknowledgement(int Required, long Replicas, bool OnDisk, Exception? Failure = null)
{
    /// <summary>Gets a value indicating whether enough replicas have the writes.</summary>
    public bool IsEnough => Failure is null && Replicas >= Required;
}
