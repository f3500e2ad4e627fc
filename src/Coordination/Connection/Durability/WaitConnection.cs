using System.Net;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// A connection of a <see cref="SharedWait"/>, which waits until the replicas have the writes that it has sent. Other
/// commands must not use it, because <c>WAIT</c> blocks it. Not safe for concurrent use.
/// </summary>
/// <param name="primary">The primary.</param>
/// <param name="connection">The connection to the primary.</param>
/// <param name="policy">The policy that decides which replicas must acknowledge the writes.</param>
/// <param name="timeout">The maximum time to wait for the replicas.</param>
/// <param name="hasRole">true if the server has <c>ROLE</c>; false if it only counts its replicas.</param>
internal sealed class WaitConnection(
    RedisPrimary primary,
    DedicatedConnection connection,
    ReplicaAckPolicy policy,
    TimeSpan timeout,
    bool hasRole) : IAsyncDisposable
{
    private static readonly TimeSpan s_pollInterval = TimeSpan.FromMilliseconds(20);

    // A longer WAIT would keep waiting for a replica that has stopped counting in the meantime.
    private static readonly TimeSpan s_maxFirstWait = TimeSpan.FromMilliseconds(500);

    private Task<string?>? _missing;

    // WAIT only counts replicas. If it may count some that are not required, their offsets must be compared.
    private bool _needsOffset = true;

    // The primary's replication offset after the last write.
    private long _offset;

    // True if the last write at level Fsync did not reach all disks in time.
    private bool _isDiskBehind;

    public DedicatedConnection Dedicated => connection;

    public EndPoint Node => connection.Node;

    /// <summary>Gets a value indicating whether <see cref="TryObserveAsync"/> must be called between writes.</summary>
    public bool IsMissingReplica => policy.HasSilentReplica || primary.FailedVerdict is not null;

    /// <summary>Waits until the replicas have a batch that was just sent on this connection. Never throws.</summary>
    /// <param name="batch">The writes.</param>
    /// <param name="sending">The task that completes when each write has its reply or has failed.</param>
    public async Task<Acknowledgement> WaitAsync(List<WriteAttempt> batch, Task sending)
    {
        Acknowledgement acknowledgement;
        try
        {
            if (await WaitForReplicasAsync(batch, sending).ConfigureAwait(false) is not { } verdict)
            {
                return default;
            }

            if (verdict.IsDurable && batch.Exists(static attempt => attempt.NeedsFsync))
            {
                _isDiskBehind = !await WaitForDisksAsync(timeout).ConfigureAwait(false);
            }

            acknowledgement = new Acknowledgement(Report(verdict));
        }
        catch (Exception e)
        {
            primary.Source.ReportFailure(e);
            acknowledgement = new Acknowledgement(Verdict: null, Failure: e);
        }

        if (acknowledgement.Verdict is { IsDurable: true } || await HasFailedAsync(batch, sending).ConfigureAwait(false))
        {
            return acknowledgement;
        }

        var successor = await primary.Source.FindSuccessorAsync(Node, acknowledgement.Failure, timeout).ConfigureAwait(false);
        return acknowledgement with { Successor = successor };
    }

    /// <summary>
    /// Checks whether a missing replica has returned. Otherwise, an idle instance would later rely on old evidence.
    /// </summary>
    /// <returns>false if the connection cannot be reused.</returns>
    public async Task<bool> TryObserveAsync()
    {
        try
        {
            var (_, role) = await WaitAndReadRoleAsync(replicas: 0, s_pollInterval).ConfigureAwait(false);
            if (_isDiskBehind)
            {
                _isDiskBehind = !await WaitForDisksAsync(s_pollInterval).ConfigureAwait(false);
            }

            Report(Decide(role));
            return true;
        }
        catch (Exception)
        {
            // The next write reconnects, and reports the failure if it persists.
            return false;
        }
    }

    /// <summary>
    /// Returns the reason why the server does not support <see cref="Durability.Fsync"/>; null if it does.
    /// </summary>
    public Task<string?> FindMissingFsyncSupportAsync()
        => _missing ??= DurabilitySupport.FindMissingFsyncSupportAsync(connection.Database);

    public ValueTask DisposeAsync()
    {
        primary.FailedVerdict = null;
        return connection.DisposeAsync();
    }

    /// <summary>Adds the state of the disks to a verdict, and passes it to the health check.</summary>
    private AckVerdict Report(AckVerdict verdict)
    {
        if (_isDiskBehind)
        {
            verdict = verdict with { IsDiskBehind = true };
        }

        primary.FailedVerdict = verdict.IsDurable && !_isDiskBehind ? null : verdict;
        return verdict;
    }

    /// <summary>Returns true if all writes of a batch have failed, so that no caller needs the replicas.</summary>
    private static async ValueTask<bool> HasFailedAsync(List<WriteAttempt> batch, Task sending)
    {
        await sending.ConfigureAwait(false);
        return batch.TrueForAll(static attempt => attempt.Outcome.Task.IsFaulted);
    }

    /// <returns>null if all writes have failed.</returns>
    private async Task<AckVerdict?> WaitForReplicasAsync(List<WriteAttempt> batch, Task sending)
    {
        var includesOtherWrites = batch.Exists(static attempt => attempt.IsInherited);
        var start = primary.Clock.GetTimestamp();
        var before = hasRole && (_needsOffset || includesOtherWrites) ? ReadRoleAsync() : null;
        var limit = timeout < s_maxFirstWait ? timeout : s_maxFirstWait;
        var waiting = WaitAndReadRoleAsync(policy.ReplicasToWaitFor, limit);
        await Task.WhenAll(before ?? Task.CompletedTask, waiting).ConfigureAwait(false);
        if (await HasFailedAsync(batch, sending).ConfigureAwait(false))
        {
            return null;
        }

        var (acknowledged, role) = await waiting.ConfigureAwait(false);
        _offset = before is null ? role.Offset : (await before.ConfigureAwait(false)).Offset;
        if (acknowledged >= role.Replicas.Count && role.Replicas.Count > 0 && !includesOtherWrites)
        {
            // Every replica has the writes. The primary's own offset may already include later ones.
            _offset = role.Replicas.Min(replica => replica.Offset);
        }

        for (var isFirst = true; ; isFirst = false)
        {
            var verdict = Decide(role);
            _needsOffset = role.Replicas.Count > policy.ReplicasToWaitFor;
            if (verdict.IsDurable || primary.Clock.GetElapsedTime(start) >= timeout)
            {
                return verdict;
            }

            // WAIT makes the replicas report their offsets immediately instead of once a second. However, it returns
            // without doing so if enough replicas are already known to have the writes. Therefore, ask for one replica
            // more. Since Redis 7.2, WAIT also ignores writes from other connections, and can still return too early.
            // Therefore, all later calls ask for more replicas than there are.
            var known = role.Replicas.Count(replica => !isFirst || replica.Offset >= _offset);
            (_, role) = await WaitAndReadRoleAsync(known + 1, s_pollInterval).ConfigureAwait(false);
        }
    }

    private AckVerdict Decide(PrimaryRole role)
    {
        var evidence = primary.Source.EvidenceAbout(Node);
        if (primary.Guard is not { } guard)
        {
            return policy.Decide(role.Replicas, _offset, evidence);
        }

        // A failover never promotes a server of the other region, so its acknowledgement does not count.
        var connected = role.Replicas.Where(replica => !guard.IsInOtherRegion(replica.Node));
        var listed = evidence.Replicas.Where(node => !guard.IsInOtherRegion(node));
        return policy.Decide([.. connected], _offset, evidence with { Replicas = [.. listed] });
    }

    /// <summary>Sends <c>WAIT</c> and <c>ROLE</c> in one round trip.</summary>
    private async Task<(long Acknowledged, PrimaryRole Role)> WaitAndReadRoleAsync(int replicas, TimeSpan limit)
    {
        var waiting = connection.Database.ExecuteAsync("WAIT", replicas, (long)limit.TotalMilliseconds);
        var reading = hasRole ? ReadRoleAsync() : null;

        await Task.WhenAll(waiting, reading ?? Task.CompletedTask).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (RedisFailure.IsUnblocked(waiting.Exception?.InnerException))
        {
            // A server that is demoted during WAIT closes the connection before it answers ROLE.
            await waiting.ConfigureAwait(false);
        }

        // Otherwise, the reply to ROLE gives the better reason: a demoted server rejects a new WAIT with a plain error.
        var role = reading is null ? null : await reading.ConfigureAwait(false);
        var acknowledged = (int)await waiting.ConfigureAwait(false);
        if (role is not null)
        {
            return (acknowledged, role);
        }

        var unknown = Enumerable.Range(1, acknowledged)
            .Select(number => new ReplicaOffset(ReplicaAckPolicy.UnknownReplica(number), Offset: 0));
        return (acknowledged, new PrimaryRole(Offset: 0, [.. unknown]));
    }

    private async Task<PrimaryRole> ReadRoleAsync()
    {
        var reply = await connection.Database.ExecuteAsync("ROLE").ConfigureAwait(false);
        if ((string?)reply[0] != "master")
        {
            // The server ends a WAIT with this error too, if it is demoted meanwhile.
            throw new RedisServerException(
                RedisErrorKind.UnknownError,
                CommandFlags.None,
                "UNBLOCKED The server is no longer the primary.");
        }

        List<ReplicaOffset> replicas = [];
        foreach (var replica in (RedisResult[])reply[2]!)
        {
            var node = NodeAddress.Parse((string?)replica[0], (string?)replica[1]);
            replicas.Add(new ReplicaOffset(node ?? ReplicaAckPolicy.UnknownReplica(replicas.Count), (long)replica[2]));
        }

        return new PrimaryRole((long)reply[1], replicas);
    }

    /// <summary>
    /// Waits until the primary and every replica that has the writes also have them on disk. <c>WAITAOF</c> only counts
    /// disks, so with fewer, a replica that is never promoted could stand in for a required one.
    /// </summary>
    private async Task<bool> WaitForDisksAsync(TimeSpan limit)
    {
        var required = policy.ReplicasToWaitFor;
        while (true)
        {
            var synced = await connection.Database.ExecuteAsync("WAITAOF", 1, required, (long)limit.TotalMilliseconds)
                .ConfigureAwait(false);
            var disks = (long)synced[1];
            if ((long)synced[0] == 0 || disks < required)
            {
                return false;
            }

            var role = await ReadRoleAsync().ConfigureAwait(false);
            required = role.Replicas.Count(replica => replica.Offset >= _offset);
            if (disks >= required)
            {
                return true;
            }
        }
    }

    /// <summary>A primary's reply to <c>ROLE</c>.</summary>
    /// <param name="Offset">The offset at which the primary's replication stream ends.</param>
    /// <param name="Replicas">The connected replicas.</param>
    private sealed record PrimaryRole(long Offset, IReadOnlyList<ReplicaOffset> Replicas);
}

/// <summary>The result of waiting for the replicas.</summary>
/// <param name="Verdict">The replicas that have the writes, and those that lack them; null after a failure.</param>
/// <param name="Failure">The exception if there is no reply; otherwise, null.</param>
/// <param name="Successor">The new primary if a switchover ended the wait and lost no write; otherwise, null.</param>
internal readonly record struct Acknowledgement(AckVerdict? Verdict, Exception? Failure = null, EndPoint? Successor = null);
