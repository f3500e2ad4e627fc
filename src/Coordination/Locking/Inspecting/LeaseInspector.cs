using System.Globalization;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Returns the number of waiters for a lease that the instances have reported.</summary>
internal delegate Task<long> WaiterCounter(string resource, CancellationToken cancellationToken);

/// <inheritdoc cref="ILeaseInspector"/>
internal sealed class LeaseInspector(RedisDeployment deployment, WaiterCounter? countWaitersAsync = null) : ILeaseInspector
{
    private const string ExternalHolder = "external";
    private const long TtlOfMissingKey = -2;

    private static readonly RedisScript s_describeScript
        = RedisScript.Load<LeaseInspector>("describe-lease", repeatable: true).ForAnyRegion();

    private static readonly RedisScript s_otherKindsScript
        = RedisScript.Load<LeaseInspector>("describe-other-kinds", repeatable: true).ForAnyRegion();

    /// <summary>Returns the name under which a holder is shown.</summary>
    /// <remarks>Never show a foreign value: it may be another client's secret token, or unrelated data.</remarks>
    public static string NameOf(string holder) => LeaseWaiters.IsOwnerId(holder) ? holder : ExternalHolder;

    public async Task<LeaseStatus> DescribeAsync(string resource, CancellationToken cancellationToken = default)
    {
        LeaseKeys.Validate(resource);
        var ordinary = await DescribeAsync(resource, LeaseKeys.Of(resource), cancellationToken).ConfigureAwait(false);
        if (ordinary.Holder is not null)
        {
            return ordinary;
        }

        // In a cluster, the keys of the other kinds can be in another slot.
        var replies = await deployment.EvaluateAsync(s_otherKindsScript, KeysOfOtherKinds(resource), [], cancellationToken)
            .ConfigureAwait(false);
        List<LeaseStatus> kinds = [ordinary, .. ((RedisResult[])replies!).Select(reply => Parse(resource, reply))];
        return kinds.Find(kind => kind.Holder is not null) ?? kinds.MaxBy(kind => kind.LastFencingToken)!;
    }

    /// <summary>Describes the exclusive lease that has these keys.</summary>
    public async Task<LeaseStatus> DescribeAsync(string resource, LeaseKeys keys, CancellationToken cancellationToken)
    {
        var reply = await deployment.EvaluateAsync(
            s_describeScript,
            [keys.Lease, keys.Queue, keys.Fence],
            [],
            cancellationToken).ConfigureAwait(false);
        var status = Parse(resource, reply);
        if (status.Holder is null || countWaitersAsync is null)
        {
            return status;
        }

        // The transactions of an instance share one place in the queue, so only that instance knows their number.
        var reported = await countWaitersAsync(resource, cancellationToken).ConfigureAwait(false);
        return status with { Waiting = Math.Max(status.Waiting, reported) };
    }

    private static RedisKey[] KeysOfOtherKinds(string resource)
    {
        var keys = new LeaseKeys(resource);
        return [keys.Lease, keys.Queue, keys.Fence, .. KeysOfPermits("shared"), .. KeysOfPermits("semaphore")];

        RedisKey[] KeysOfPermits(string kind)
            => [keys.Companion($"{kind}:holders"), keys.Companion($"{kind}:queue"), keys.Companion($"{kind}:fence")];
    }

    private static LeaseStatus Parse(string resource, RedisResult reply)
    {
        var value = (string)reply[0]!;
        var ttlMilliseconds = (long)reply[1];
        var waiting = (long)reply[2];
        var lastToken = ParseToken((string)reply[3]!) ?? 0;
        if (ttlMilliseconds == TtlOfMissingKey)
        {
            return new LeaseStatus(resource, null, null, null, waiting, lastToken);
        }

        TimeSpan? remaining = ttlMilliseconds < 0 ? null : TimeSpan.FromMilliseconds(ttlMilliseconds);

        // Only the key of an exclusive lease contains a fencing token, and not during a hand-off.
        var colon = LeaseWaiters.IsOwnerId(value) ? value.LastIndexOf(':') : -1;
        var token = colon > 0 ? ParseToken(value.AsSpan(colon + 1)) : null;
        var holder = token is null ? value : value[..colon];
        return new LeaseStatus(resource, NameOf(holder), token, remaining, waiting, lastToken);
    }

    private static long? ParseToken(ReadOnlySpan<char> text)
        => long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var token) ? token : null;
}
