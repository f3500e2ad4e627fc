using System.Net;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Sends a group of writes on one connection, followed by a single <c>WAIT</c> command. A write succeeds if the primary
/// has applied it and the required replicas have acknowledged it.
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
        var acknowledging = connection.WaitAsync(_fsync, _inherits);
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
        if (resent)
        {
            acknowledgement = await connection.WaitAsync(_fsync, _inherits).ConfigureAwait(false);
        }

        return await CompleteAsync(replies, acknowledgement).ConfigureAwait(false);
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
    /// During a switchover, a primary does not request acknowledgements from its replicas. The wait ends when it is
    /// demoted.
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
        else if (acknowledgement.IsEnough && !(write.Durability == Durability.Fsync && acknowledgement.Verdict!.IsDiskBehind))
        {
            write.Succeed(result, primary.Route);
        }
        else
        {
            write.Fail(new NotDurableException(acknowledgement.Verdict!, options.AcknowledgeTimeout, result));
        }

        return null;
    }
}
