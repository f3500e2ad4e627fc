using System.Diagnostics;
using System.Net;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Decides after each attempt of one script call whether the write has reached its level of durability.</summary>
internal sealed class DurableWrite(
    DurableWriter writer,
    Durability durability,
    Predicate<RedisResult>? isUnchanged,
    Activity? span,
    CancellationToken cancellationToken) : IDurableCall
{
    private readonly long _requestedAt = writer.Deployment.Clock.GetTimestamp();
    private IStandbyAcknowledger? _standby;
    private bool _followsLostReply;

    public TimeSpan RetryTimeout => writer.RetryTimeout;

    public async Task<RedisResult> AttemptAsync(RedisPrimary primary, Func<IDatabase, Task<RedisResult>> sendAsync)
    {
        if (durability == Durability.Region)
        {
            _standby ??= await writer.GetStandbyAcknowledgerAsync(primary, cancellationToken).ConfigureAwait(false);
        }

        try
        {
            var wait = writer.WaitOf(primary);
            var attempt = new WriteAttempt(SendAsync, _requestedAt)
            {
                NeedsFsync = durability == Durability.Fsync,
                IsUnchanged = isUnchanged,
            };
            using var cancellation = attempt.CancelOn(cancellationToken);
            wait.Add(attempt);
            var (reply, acknowledgement) = await attempt.Outcome.Task.ConfigureAwait(false);
            if (attempt.HasWrittenNothing)
            {
                return reply;
            }

            // A new primary cannot report whether the writes of its predecessor are on disk.
            while (acknowledgement.Successor is { } successor && !attempt.NeedsFsync)
            {
                acknowledgement = await WaitOnSuccessorAsync(wait, successor, reply).ConfigureAwait(false);
            }

            ThrowIfNotAcknowledged(primary, acknowledgement, reply);
            if (_standby is not null && !await _standby.WaitAsync(cancellationToken).ConfigureAwait(false))
            {
                throw new NotDurableException(1, 0, writer.AcknowledgeTimeout, reply) { FollowsLostReply = _followsLostReply };
            }

            return reply;
        }
        catch (Exception e) when (RedisFailure.Of(e) == RedisFailureKind.Unknown)
        {
            _followsLostReply = true;
            throw;
        }

        Task<RedisResult> SendAsync(DedicatedConnection connection)
        {
            span?.SetServer(connection.Node);
            return sendAsync(connection.Database);
        }
    }

    /// <summary>Waits for the replicas of a new primary that already has the write, so the script is not sent again.</summary>
    private async Task<Acknowledgement> WaitOnSuccessorAsync(SharedWait wait, EndPoint successor, RedisResult reply)
    {
        try
        {
            var attempt = new WriteAttempt(CheckNodeAsync, writer.Deployment.Clock.GetTimestamp()) { IsInherited = true };
            using var cancellation = attempt.CancelOn(cancellationToken);
            wait.Add(attempt);
            var outcome = await attempt.Outcome.Task.ConfigureAwait(false);
            return outcome.Acknowledgement;
        }
        catch (Exception e) when (!cancellationToken.IsCancellationRequested)
        {
            return new Acknowledgement(Verdict: null, Failure: e);
        }

        Task<RedisResult> CheckNodeAsync(DedicatedConnection connection)
            => connection.Node.Equals(successor) ? Task.FromResult(reply) : throw new IOException("The primary has changed twice.");
    }

    private void ThrowIfNotAcknowledged(RedisPrimary primary, Acknowledgement acknowledgement, RedisResult reply)
    {
        var failure = acknowledgement.Failure;
        if (failure is RedisServerException && RedisFailure.Of(failure) == RedisFailureKind.Final)
        {
            // The server rejected WAIT itself, for example because a permission is missing. A retry would not help.
            throw new RedisOutcomeUnknownException(failure);
        }

        if (failure is not null)
        {
            // A failover may lose the write. This exception counts as a lost reply, so a repeatable script is sent again.
            throw new IOException($"The wait for the replicas was interrupted: {failure.Message}", failure);
        }

        var verdict = acknowledgement.Verdict!;
        if (!verdict.IsDurable || (durability == Durability.Fsync && verdict.IsDiskBehind))
        {
            var advice = ShardAdvice.For(primary, verdict);
            throw new NotDurableException(verdict, writer.AcknowledgeTimeout, reply, advice) { FollowsLostReply = _followsLostReply };
        }
    }
}
