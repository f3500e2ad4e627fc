using System.Globalization;

namespace AspireRedis.Coordination;

/// <inheritdoc cref="ILeaseInspector"/>
internal sealed class LeaseInspector(RedisDeployment deployment) : ILeaseInspector
{
    private static readonly RedisScript s_describe = RedisScript.Load<LeaseInspector>("describe-lease", repeatable: true).ForAnyRegion();

    public async Task<LeaseStatus> DescribeAsync(string resource, CancellationToken cancellationToken = default)
    {
        LeaseKeys.Validate(resource);
        return await DescribeAsync(resource, LeaseKeys.Of(resource), cancellationToken).ConfigureAwait(false);
    }

    public async Task<LeaseStatus> DescribeAsync(string resource, LeaseKeys keys, CancellationToken cancellationToken)
    {
        var reply = await deployment.EvaluateAsync(s_describe, [keys.Lease, keys.Queue, keys.Fence], [], cancellationToken)
            .ConfigureAwait(false);
        var (value, left) = ((string)reply[0]!, (long)reply[1]);
        // A client that does not use this library stores a value without a fencing token.
        var end = value.LastIndexOf(':');
        var token = end > 0 ? ParseToken(value.AsSpan(end + 1)) : null;
        return new LeaseStatus(
            resource, value.Length == 0 ? null : token is null ? value : value[..end], token,
            value.Length == 0 || left < 0 ? null : TimeSpan.FromMilliseconds(left), (long)reply[2], ParseToken((string)reply[3]!) ?? 0);
    }

    public async Task<IReadOnlyList<LeaseStatus>> DescribeAsync(
        IEnumerable<string> resources, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(resources);
        return await Task.WhenAll(resources.Select(resource => DescribeAsync(resource, cancellationToken))).ConfigureAwait(false);
    }

    private static long? ParseToken(ReadOnlySpan<char> text)
        => long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var token) ? token : null;
}
