using System.Diagnostics;
using System.Globalization;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Runs the Lua script for one kind of lease: <c>lease.lua</c> for exclusive leases, and <c>permits.lua</c> for leases
/// with several holders. Both scripts support the same operations, which are documented in each script. Every call can
/// safely be repeated.
/// </summary>
internal sealed class LeaseScript
{
    private static readonly RedisScript s_exclusiveScript = RedisScript.Load<LeaseScript>("lease", repeatable: true);
    private static readonly RedisScript s_permitsScript = RedisScript.Load<LeaseScript>("permits", repeatable: true);
    private static readonly TimeSpan s_regionRetryInterval = TimeSpan.FromMilliseconds(20);

    private readonly RedisDeployment _deployment;
    private readonly string? _kind;
    private readonly RedisValue _wanted;
    private readonly int _limit;

    // Combines concurrent calls into one request. permits.lua does not support this.
    private readonly ScriptGroup? _group;
    private readonly ScriptGroup? _groupIfFull;

    private LeaseScript(RedisDeployment deployment, RedisScript script)
    {
        _deployment = deployment;
        Script = script;
    }

    /// <summary>Initializes a new instance for leases with a single holder.</summary>
    /// <param name="deployment">The deployment that stores the leases.</param>
    public LeaseScript(RedisDeployment deployment)
        : this(deployment, s_exclusiveScript)
    {
        _group = new ScriptGroup(s_exclusiveScript);
        _groupIfFull = new ScriptGroup(s_exclusiveScript.EvenIfFull);
    }

    /// <summary>Initializes a new instance for leases with several holders.</summary>
    /// <param name="deployment">The deployment that stores the leases.</param>
    /// <param name="kind">A part of the Redis keys that lets leases of different kinds have the same name.</param>
    /// <param name="wanted">
    /// <c>x</c> for exclusive leases, <c>s</c> for shared leases, or <c>n</c> for the numbered permits of a semaphore.
    /// If this is null, a call takes <see cref="LeaseOptions.Weight"/> permits from a concurrency limit.
    /// </param>
    /// <param name="limit">The maximum number of permits in use. It is ignored for exclusive and shared leases.</param>
    public LeaseScript(RedisDeployment deployment, string kind, string? wanted, int limit = 0)
        : this(deployment, s_permitsScript)
    {
        _kind = kind;
        _wanted = wanted;
        _limit = limit;
    }

    /// <summary>Gets the script, for callers that send it themselves.</summary>
    public RedisScript Script { get; }

    /// <summary>Gets a value indicating whether the script is <c>lease.lua</c>.</summary>
    public bool IsExclusive => _kind is null;

    /// <inheritdoc cref="ILeaseHandle.Family"/>
    public string Family => _kind ?? "lease";

    /// <summary>Returns the keys of a lease in the order that the script expects.</summary>
    public RedisKey[] KeysOf(string resource, LeaseOptions options)
    {
        if (IsExclusive)
        {
            var exclusive = LeaseKeys.Of(resource, options);
            return [exclusive.Lease, exclusive.Queue, exclusive.Fence];
        }

        var keys = new LeaseKeys(resource);
        return
        [
            keys.Companion($"{_kind}:holders"),
            keys.Companion($"{_kind}:permits"),
            keys.Companion($"{_kind}:queue"),
            keys.Companion($"{_kind}:fence"),
        ];
    }

    /// <summary>Returns the arguments of an operation.</summary>
    /// <param name="operation">The operation: acquire, renew, release or reassign.</param>
    /// <param name="waiter">The waiter that runs the operation.</param>
    /// <param name="enqueue">true to join the queue if the lease is held; otherwise, false.</param>
    public RedisValue[] Arguments(string operation, LeaseWaiter waiter, bool enqueue = true)
    {
        var options = waiter.Options;
        var ttl = (long)options.Ttl.TotalMilliseconds;
        var timeout = (long)options.HandoffTimeout.TotalMilliseconds;
        if (!enqueue)
        {
            timeout = -timeout;
        }

        if (_kind is not null)
        {
            var wanted = _wanted.IsNull ? options.Weight : _wanted;
            return [operation, waiter.Owner, timeout, ttl, wanted, _limit, waiter.Resource];
        }

        return [operation, HolderOf(waiter), timeout, ttl];
    }

    /// <summary>Returns the holder in the format that <c>lease.lua</c> expects.</summary>
    public static string HolderOf(LeaseWaiter waiter)
    {
        var holder = waiter.Owner;
        if (waiter.Lease is { } lease)
        {
            holder = string.Create(CultureInfo.InvariantCulture, $"{holder}:{lease.FencingToken}");
        }

        return waiter.Predecessor is { } predecessor ? $"{holder} {predecessor}" : holder;
    }

    /// <summary>Runs an operation on the primary.</summary>
    /// <inheritdoc cref="Arguments" path="/param"/>
    /// <inheritdoc cref="RedisDeployment.EvaluateAsync" path="/exception"/>
    public ValueTask<RedisResult> RunAsync(string operation, LeaseWaiter waiter, bool enqueue = true)
    {
        var arguments = Arguments(operation, waiter, enqueue);

        // A full Redis accepts no new waiters, but must still serve those in the queue.
        var evenIfFull = waiter.Options.EvenIfFull || operation == "reassign";
        if (_deployment.PrimaryOf(waiter.Keys).Guard is { } guard)
        {
            return RunInRegionAsync(guard, waiter.Keys, arguments, evenIfFull);
        }

        return SendAsync(waiter.Keys, arguments, evenIfFull);
    }

    private ValueTask<RedisResult> SendAsync(RedisKey[] keys, RedisValue[] arguments, bool evenIfFull)
    {
        var group = evenIfFull ? _groupIfFull : _group;
        if (group is not null)
        {
            return group.CallAsync(_deployment, keys, arguments);
        }

        return _deployment.PrimaryOf(keys).EvaluateAsync(evenIfFull ? Script.EvenIfFull : Script, keys, arguments);
    }

    /// <summary>
    /// Sends a call. Retries it while a planned switchover between regions briefly blocks new leases.
    /// </summary>
    private async ValueTask<RedisResult> RunInRegionAsync(
        IWriteGuard guard,
        RedisKey[] keys,
        RedisValue[] arguments,
        bool evenIfFull)
    {
        var start = Stopwatch.GetTimestamp();
        while (true)
        {
            try
            {
                return await SendAsync(keys, arguments, evenIfFull).ConfigureAwait(false);
            }
            catch (RedisServerException e)
                when (guard.IsHandingOver(e) && Stopwatch.GetElapsedTime(start) < RedisPrimary.DefaultRetryTimeout)
            {
                await Task.Delay(s_regionRetryInterval).ConfigureAwait(false);
            }
        }
    }
}

/// <summary>The reply to an attempt to acquire a lease.</summary>
internal readonly record struct AcquireReply
{
    /// <summary>Gets the fencing token; null if another client holds the lease.</summary>
    public long? FencingToken { get; private init; }

    /// <inheritdoc cref="ILease.Permit"/>
    public int Permit { get; private init; }

    /// <summary>Gets a value indicating whether the previous holder handed off the lease.</summary>
    public bool WasHandedOff { get; private init; }

    /// <summary>Gets the first owner in the queue; null if it is unknown.</summary>
    public string? Next { get; private init; }

    /// <summary>Gets the time until the current lease expires.</summary>
    public TimeSpan ExpiresIn { get; private init; }

    /// <summary>
    /// Gets a value indicating whether the key of the lease has no expiry, which the library always sets.
    /// </summary>
    public bool NeverExpires { get; private init; }

    /// <summary>Gets the zero-based position in the queue; -1 if the caller is not in the queue.</summary>
    public int QueuePosition { get; private init; }

    /// <summary>Gets a value indicating whether this attempt added the caller to the queue.</summary>
    public bool WasQueued { get; private init; }

    /// <summary>
    /// Gets the fencing token that the waiter will have when it gets the lease. The value is 0 if leases of this kind
    /// get their tokens only when they are granted. Such leases are never handed off in memory.
    /// </summary>
    public long QueueToken { get; private init; }

    /// <summary>Gets the current holder; null if it is unknown.</summary>
    public string? Holder { get; private init; }

    public static AcquireReply Read(RedisResult reply)
    {
        if (reply.Resp2Type == ResultType.Integer)
        {
            return new AcquireReply { FencingToken = (long)reply };
        }

        if ((int)reply[0] == 1)
        {
            return new AcquireReply
            {
                FencingToken = (long)reply[1],
                WasHandedOff = (int)reply[2] == 1,
                Next = (string?)reply[3],
                Permit = reply.Length > 4 ? (int)reply[4] : 0,
            };
        }

        var ttlMilliseconds = (long)reply[1];
        var holder = (string)reply[5]!;
        var colon = holder.LastIndexOf(':');
        var owner = colon > 0 ? holder[..colon] : null;
        return new AcquireReply
        {
            // A client that does not use this library may set a lease that never expires. In that case, check again
            // after the maximum TTL.
            ExpiresIn = ttlMilliseconds < 0 ? LeaseOptions.MaxTtl : TimeSpan.FromMilliseconds(ttlMilliseconds + 1),
            NeverExpires = ttlMilliseconds < 0,
            QueuePosition = (int)reply[2],
            WasQueued = (int)reply[3] == 1,
            QueueToken = (long)reply[4],
            Holder = owner,
        };
    }
}
