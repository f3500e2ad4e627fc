using System.Globalization;
using System.Runtime.CompilerServices;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Runs an application's scripts between <c>before-script.lua</c> and <c>after-script.lua</c>.</summary>
internal sealed class RedisCommands(
    RedisDeployment deployment,
    DurableWriter writer,
    DefaultDurability defaults,
    ILeaseProvider locks)
    : IRedisCommands
{
    private const string LeasedErrorCode = "ASPIREREDIS_LEASED";
    private const string ScriptErrorCode = "ASPIREREDIS_SCRIPT";

    private static readonly ScriptOptions s_defaults = new();
    private static readonly string s_before = RedisScript.Load<RedisCommands>("before-script").Text;
    private static readonly string s_after = RedisScript.Load<RedisCommands>("after-script").Text;
    private static readonly ConditionalWeakTable<RedisScript, RedisScript> s_wrapped = [];

    public async Task<RedisResult> EvaluateAsync(
        RedisScript script,
        RedisKey[] keys,
        RedisValue[] arguments,
        ScriptOptions? options = null,
        CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(script);
        ArgumentNullException.ThrowIfNull(keys);
        ArgumentNullException.ThrowIfNull(arguments);
        options ??= s_defaults;

        RedisKey[] leaseKeys = [.. LeaseKeysOf(options).SelectMany(lease => new[] { lease.Lease, lease.Queue })];
        if (keys.Length + leaseKeys.Length == 0 || keys.Intersect(leaseKeys).Any())
        {
            throw new ArgumentException(
                "A script needs at least one key or lock, and the key of a lock cannot hold data.",
                nameof(keys));
        }

        var first = keys.Length > 0 ? keys[0] : leaseKeys[0];
        var durability = await DurabilityOfAsync(script, options, first, cancellationToken).ConfigureAwait(false);
        RedisKey commitKey = durability == Durability.Memory
            ? first
            : deployment.UserKeys.ReceiptPrefix + HashTag.Of(first!);
        RedisKey[] allKeys = [.. keys, .. leaseKeys, commitKey];

        var mustQueue = false;
        var mayHaveRun = false;
        while (true)
        {
            LeaseSet? held = null;
            try
            {
                if (mustQueue)
                {
                    held = await locks.AcquireAsync(options.Locks, LockOptionsOf(options), cancellationToken)
                        .ConfigureAwait(false);
                }

                ILease?[] leases = [.. options.Locks.Select(name => held?[name]), .. options.Leases];
                return await SendAsync(script, allKeys, arguments, leases, durability, cancellationToken)
                    .ConfigureAwait(false);
            }
            catch (Exception e) when (RefusedLeaseOf(e) is { } index)
            {
                mustQueue = true;
                mayHaveRun |= e is RedisOutcomeUnknownException;
                if (index >= options.Locks.Count)
                {
                    var lost = options.Leases[index - options.Locks.Count].ReportFenceRejection();
                    throw mayHaveRun ? new RedisOutcomeUnknownException(lost) : lost;
                }
            }
            catch (Exception e) when (mayHaveRun && RedisFailure.ImpliesNotApplied(e))
            {
                throw new RedisOutcomeUnknownException(e);
            }
            catch (RedisServerException e) when (e.HasCode(ScriptErrorCode))
            {
                var message = e.Message[ScriptErrorCode.Length..].TrimStart();
                throw new RedisServerException(RedisErrorKind.Unknown, CommandFlags.None, message);
            }
            finally
            {
                if (held is not null)
                {
                    await held.DisposeAsync().ConfigureAwait(false);
                }
            }
        }
    }

    public Task<T> RunAsync<T>(
        RedisKey key,
        Func<IDatabase, Task<T>> command,
        bool repeatable,
        CancellationToken cancellationToken = default)
        => deployment.RunAsync(key, command, repeatable, cancellationToken);

    // Replicas receive writes in order. Once they have acknowledged the script's write, they also have the leases.
    private static LeaseOptions LockOptionsOf(ScriptOptions options)
        => (options.LockOptions ?? LeaseOptions.Default) with
        {
            Durability = Durability.Memory,
            OnlyFencedWrites = true,
        };

    /// <summary>
    /// Returns the zero-based index of the lease that kept a script from running; null for any other failure.
    /// </summary>
    private static int? RefusedLeaseOf(Exception failure)
    {
        var refusal = failure is RedisOutcomeUnknownException ? failure.InnerException : failure;
        if (refusal is null || !refusal.HasCode(LeasedErrorCode))
        {
            return null;
        }

        var position = int.Parse(refusal.Message.Split(' ')[1], CultureInfo.InvariantCulture);
        return position - 1;
    }

    private static RedisScript Wrap(RedisScript script)
        => script.Wrap($"{s_before} function aspireredis.script(...)", $"end\n{s_after}");

    private async ValueTask<Durability> DurabilityOfAsync(
        RedisScript script,
        ScriptOptions options,
        RedisKey key,
        CancellationToken cancellationToken)
    {
        if (script.IsReadOnly)
        {
            // The server would reject the write that WAIT needs.
            return Durability.Memory;
        }

        return options.Durability ?? await defaults.ForAsync(key, cancellationToken).ConfigureAwait(false);
    }

    private IEnumerable<LeaseKeys> LeaseKeysOf(ScriptOptions options)
    {
        foreach (var name in options.Locks)
        {
            LeaseKeys.Validate(name);
            yield return LeaseKeys.Of(name, options.LockOptions);
        }

        foreach (var lease in options.Leases)
        {
            var queued = QueuedLease.Of(lease, deployment);
            if (queued is null)
            {
                throw new ArgumentException(
                    $"'{lease.Resource}' is not an exclusive lease on this deployment. "
                    + "Pass its fencing token to the script instead.",
                    nameof(options));
            }

            yield return new LeaseKeys(queued.Key);
        }
    }

    /// <summary>
    /// Sends the script once. A null in <paramref name="leases"/> stands for a lock that only has to be free.
    /// </summary>
    private async Task<RedisResult> SendAsync(
        RedisScript script,
        RedisKey[] keys,
        RedisValue[] arguments,
        ILease?[] leases,
        Durability durability,
        CancellationToken cancellationToken)
    {
        var holders = Array.ConvertAll(leases, lease => lease is null ? "" : QueuedLease.Of(lease, deployment)!.Holder);
        RedisValue[] allArguments = [.. arguments, .. holders, holders.Length, durability != Durability.Memory];

        var wrapped = s_wrapped.GetValue(script, Wrap);
        return await writer.EvaluateAsync(wrapped, keys, allArguments, durability, cancellationToken)
            .ConfigureAwait(false);
    }
}
