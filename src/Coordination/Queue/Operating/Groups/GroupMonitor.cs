using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>
/// Provides the state of the consumer groups to the health check, the metrics and the dashboard, which ask all the time.
/// Unlike with <see cref="IConsumerGroups"/>, a change can take a moment to appear. Safe for concurrent use.
/// </summary>
internal sealed class GroupMonitor(RedisDeployment deployment, ILogger logger) : IAsyncDisposable
{
    private readonly ConcurrentDictionary<StreamPart, PartitionMonitor> _partitions = new();

    /// <summary>Returns the sums of each group for all partitions, without the number of its consumers.</summary>
    public async Task<IReadOnlyList<ConsumerGroupStatus>> ReadAsync(EventStream stream, CancellationToken cancellationToken)
    {
        var reading = stream.Parts.Select(part => ReadAsync(stream, part, cancellationToken));
        var parts = await Task.WhenAll(reading).ConfigureAwait(false);
        var groups = parts.SelectMany(statuses => statuses).GroupBy(status => status.Group);
        return [.. groups.Select(group => RedisConsumerGroups.Sum([.. group], consumers: 0)!)];
    }

    /// <inheritdoc cref="PartitionMonitor.ReadAsync"/>
    public Task<IReadOnlyList<ConsumerGroupStatus>> ReadAsync(EventStream stream, StreamPart part, CancellationToken cancellationToken)
        => _partitions.GetOrAdd(part, _ => new PartitionMonitor(deployment, part, logger)).ReadAsync(stream, cancellationToken);

    public async ValueTask DisposeAsync()
    {
        foreach (var partition in _partitions.Values)
        {
            await partition.DisposeAsync().ConfigureAwait(false);
        }
    }
}
