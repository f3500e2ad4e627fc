using System.Globalization;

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

    public async Task<LeaseStatus> DescribeAsync(string resource, CancellationToken cancellationToken = default)
    {
        LeaseKeys.Validate(resource);
        return await DescribeAsync(resource, LeaseKeys.Of(resource), cancellationToken).ConfigureAwait(false);
    }

    public async Task<LeaseStatus> DescribeAsync(string resource, LeaseKeys keys, CancellationToken cancellationToken)
    {
        var reply = await deployment.EvaluateAsync(
            s_describeScript,
            [keys.Lease, keys.Queue, keys.Fence],
            [],
            cancellationToken).ConfigureAwait(false);
        var value = (string)reply[0]!;
        var ttlMilliseconds = (long)reply[1];
        var waiting = (long)reply[2];
        var lastToken = ParseToken((string)reply[3]!) ?? 0;
        if (ttlMilliseconds == TtlOfMissingKey)
        {
            return new LeaseStatus(resource, null, null, null, waiting, lastToken);
        }

        if (countWaitersAsync is not null)
        {
            // The transactions of an instance share one place in the queue, so only that instance knows their number.
            waiting = Math.Max(waiting, await countWaitersAsync(resource, cancellationToken).ConfigureAwait(false));
        }

        TimeSpan? remaining = ttlMilliseconds < 0 ? null : TimeSpan.FromMilliseconds(ttlMilliseconds);
        if (!LeaseWaiters.IsOwnerId(value))
        {
            // Never show the key's value: it may be another client's secret token, or unrelated data.
            return new LeaseStatus(resource, ExternalHolder, null, remaining, waiting, lastToken);
        }

        // During a hand-off, the lease's key contains no fencing token.
        var colon = value.LastIndexOf(':');
        var token = colon > 0 ? ParseToken(value.AsSpan(colon + 1)) : null;
        var holder = token is null ? value : value[..colon];
        return new LeaseStatus(resource, holder, token, remaining, waiting, lastToken);
    }

    private static long? ParseToken(ReadOnlySpan<char> text)
        => long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var token) ? token : null;
}
