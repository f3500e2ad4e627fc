using System.Net;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>One planned switchover: it checks the replicas, promotes one, and waits until the deployment agrees.</summary>
internal abstract class SwitchoverProcedure(ConfigurationOptions options, ILogger logger, TimeProvider clock)
{
    private const long MaxLagBytes = 1 << 20;
    private const int AgreementTimeoutSeconds = 30;

    protected static TimeSpan PollInterval => TimeSpan.FromMilliseconds(10);

    protected static TimeSpan ReplyTimeout => TimeSpan.FromSeconds(1);

    protected ConfigurationOptions Options => options;

    protected ILogger Logger => logger;

    protected TimeProvider Clock => clock;

    /// <summary>Gets the connections that are closed when the switchover ends.</summary>
    protected List<IAsyncDisposable> Connections { get; } = [];

    /// <summary>Gets the replicas of the old primary, which <see cref="FindServersAsync"/> adds.</summary>
    protected List<NodeLink> Replicas { get; } = [];

    public async Task<PlannedSwitchoverResult> RunAsync(CancellationToken cancellationToken)
    {
        var activity = CoordinationDiagnostics.StartClientSpan("redis switchover");
        using var spanEnd = activity.StopAtExit();
        var start = clock.GetTimestamp();
        try
        {
            var from = await FindServersAsync(cancellationToken).ConfigureAwait(false);
            activity?.SetTag("redis.failover.from", from.Name);
            await CheckReplicasAsync(from, cancellationToken).ConfigureAwait(false);

            var (to, paused) = await PromoteAsync(from, cancellationToken).ConfigureAwait(false);
            activity?.SetTag("redis.failover.to", to.Name);
            await WaitForAgreementAsync(to).ConfigureAwait(false);
            logger.LogInformation(
                "{To} has replaced {From} as the primary. Writes were paused for at most {Paused:0} ms.",
                to.Name,
                from.Name,
                paused.TotalMilliseconds);
            return new PlannedSwitchoverResult(from.Node, to.Node, paused, clock.GetElapsedTime(start));
        }
        catch (Exception e) when (e.IsRedisError())
        {
            activity.Fail(e);
            throw new SwitchoverException(
                "A Redis node failed during the switchover. Check which node is the primary before you try again. "
                + e.Message,
                promoted: false,
                e);
        }
        catch (SwitchoverException e)
        {
            activity.Fail(e);
            throw;
        }
        finally
        {
            foreach (var connection in Connections)
            {
                await connection.DisposeAsync().ConfigureAwait(false);
            }
        }
    }

    /// <summary>Returns the primary, and adds its <see cref="Replicas"/>. Throws if the deployment cannot elect another.</summary>
    protected abstract Task<NodeLink> FindServersAsync(CancellationToken cancellationToken);

    /// <summary>Returns the promoted replica, and the time for which writes were paused.</summary>
    protected abstract Task<(NodeLink, TimeSpan)> PromoteAsync(NodeLink primary, CancellationToken cancellationToken);

    /// <summary>Returns whether enough Sentinels or cluster nodes answer, and all of them report the new primary.</summary>
    protected abstract Task<bool> IsAgreedAsync(NodeLink promoted);

    protected NodeLink LinkTo(EndPoint node)
    {
        var link = new NodeLink(node, reachedAt: null, options, ReplyTimeout);
        Connections.Add(link);
        return link;
    }

    /// <summary>Returns the replica that has become a primary; null if none has in time.</summary>
    protected async Task<NodeLink?> WaitForPromotionAsync(long start, TimeSpan timeout)
    {
        do
        {
            await Task.Delay(PollInterval, clock).ConfigureAwait(false);
            foreach (var replica in Replicas)
            {
                // A replica closes all connections when it is promoted, so this command may fail.
                var replies = await replica.TryAsync(CancellationToken.None, ["ROLE"]).ConfigureAwait(false);
                if (replies is [object?[] and ["master", ..]])
                {
                    return replica;
                }
            }
        }
        while (clock.GetElapsedTime(start) <= timeout);

        return null;
    }

    private async Task CheckReplicasAsync(NodeLink primary, CancellationToken cancellationToken)
    {
        if (Replicas.Count == 0)
        {
            throw new SwitchoverException($"{primary.Name} has no replica that could replace it.");
        }

        foreach (var replica in Replicas)
        {
            var replicaRole = await NodeRole.ReadAsync(replica, cancellationToken).ConfigureAwait(false);
            var primaryRole = await NodeRole.ReadAsync(primary, cancellationToken).ConfigureAwait(false);
            var lag = primaryRole.Offset - replicaRole.Offset;
            if (!replicaRole.IsLinked || lag > MaxLagBytes)
            {
                var reason = replicaRole.IsLinked ? $"{lag} bytes behind" : "not in sync";
                throw new SwitchoverException($"Replica {replica.Name} is not ready: {reason}.");
            }
        }
    }

    private async Task WaitForAgreementAsync(NodeLink promoted)
    {
        var start = clock.GetTimestamp();
        while (!await IsAgreedAsync(promoted).ConfigureAwait(false))
        {
            if (clock.GetElapsedTime(start).TotalSeconds > AgreementTimeoutSeconds)
            {
                throw new SwitchoverException(
                    $"{promoted.Name} was promoted, but not all nodes report it as the primary after {AgreementTimeoutSeconds} s.",
                    promoted: true);
            }

            await Task.Delay(10 * PollInterval, clock).ConfigureAwait(false);
        }
    }
}
