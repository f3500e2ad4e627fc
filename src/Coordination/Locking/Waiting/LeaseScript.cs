using System.Collections.Concurrent;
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

    private readonly string? _kind;
    private readonly RedisValue _wanted;
    private readonly int _limit;

    // Each group combines concurrent calls into one request. permits.lua does not support this.
    private readonly ConcurrentDictionary<Durability, ScriptGroup> _groups = new();

    /// <summary>Initializes a new instance for leases with a single holder.</summary>
    /// <param name="deployment">The deployment that stores the leases.</param>
    public LeaseScript(RedisDeployment deployment) => Deployment = deployment;

    /// <summary>Initializes a new instance for leases with several holders.</summary>
    /// <param name="deployment">The deployment that stores the leases.</param>
    /// <param name="kind">A part of the Redis keys that lets leases of different kinds have the same name.</param>
    /// <param name="wanted">
    /// <c>x</c> for exclusive leases, <c>s</c> for shared leases, or <c>n</c> for the numbered permits of a semaphore.
    /// If this is null, a call takes <see cref="LeaseOptions.Weight"/> permits from a concurrency limit.
    /// </param>
    /// <param name="limit">The maximum number of permits in use. It is ignored for exclusive and shared leases.</param>
    public LeaseScript(RedisDeployment deployment, string kind, string? wanted, int limit = 0)
    {
        Deployment = deployment;
        _kind = kind;
        _wanted = wanted;
        _limit = limit;
    }

    public RedisDeployment Deployment { get; }

    /// <summary>Gets the writer that waits for the replicas; null if the leases are never durable.</summary>
    public LeaseWriter? Writer { get; init; }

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
            return [operation, waiter.Owner, timeout, ttl, wanted, _limit];
        }

        return [operation, waiter.Holder, timeout, ttl];
    }

    /// <summary>Runs an operation on the primary.</summary>
    /// <inheritdoc cref="Arguments" path="/param"/>
    /// <inheritdoc cref="RedisDeployment.EvaluateAsync" path="/exception"/>
    public async Task<RedisResult> RunAsync(string operation, LeaseWaiter waiter, bool enqueue = true)
    {
        var arguments = Arguments(operation, waiter, enqueue);

        // A full Redis accepts no new waiters, but must still serve those in the queue.
        var evenIfFull = waiter.EvenIfFull || operation == "reassign";
        var level = await LevelOfAsync(operation, waiter).ConfigureAwait(false);
        var guard = Deployment.PrimaryOf(waiter.Keys).Guard;
        var deadline = new Deadline(TimeProvider.System, RedisPrimary.DefaultRetryTimeout);
        while (true)
        {
            try
            {
                return await SendAsync(waiter.Keys, arguments, evenIfFull, level).ConfigureAwait(false);
            }
            catch (NotDurableException e) when (IsRefusal(e.Result))
            {
                // The caller holds nothing that a failover could lose.
                return e.Result;
            }
            catch (RedisServerException e) when (guard is not null && guard.IsHandingOver(e) && !deadline.HasPassed)
            {
                // A planned switchover between regions briefly blocks new leases.
                await Task.Delay(s_regionRetryInterval).ConfigureAwait(false);
            }
        }
    }

    // A renewal replies with a number, and an acquisition with its token or a list that begins with a number.
    private static bool IsRefusal(RedisResult reply)
    {
        var status = reply.Length > 0 ? reply[0] : reply;
        return (long)status == 0;
    }

    private ValueTask<Durability> LevelOfAsync(string operation, LeaseWaiter waiter)
    {
        // If a failover loses a release or a hand-off, the next holder only waits longer.
        if (Writer is null || operation is "release" or "reassign")
        {
            return new(Durability.Memory);
        }

        return Writer.LevelOfAsync(waiter);
    }

    private ValueTask<RedisResult> SendAsync(RedisKey[] keys, RedisValue[] arguments, bool evenIfFull, Durability level)
    {
        if (IsExclusive && !evenIfFull)
        {
            var group = _groups.GetOrAdd(level, static (level, script) => script.CreateGroup(level), this);
            return group.CallAsync(Deployment, keys, arguments);
        }

        var script = IsExclusive ? s_exclusiveScript : s_permitsScript;
        if (evenIfFull)
        {
            script = script.EvenIfFull;
        }

        if (level != Durability.Memory)
        {
            return new(Writer!.SendAsync(script, keys, arguments, level));
        }

        return Deployment.PrimaryOf(keys).EvaluateAsync(script, keys, arguments);
    }

    private ScriptGroup CreateGroup(Durability level)
    {
        return level == Durability.Memory
            ? new ScriptGroup(s_exclusiveScript) { KeepsCallersTogether = true }
            : Writer!.CreateGroup(s_exclusiveScript, level);
    }
}
