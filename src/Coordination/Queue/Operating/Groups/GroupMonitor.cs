using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>
/// Provides the state of the consumer groups to the health check, the metrics, the dashboard and the page for operators, which ask all
/// the time. Unlike with <see cref="IConsumerGroups"/>, a change can take a moment to appear. Safe for concurrent use.
/// </summary>
internal sealed class GroupMonitor(RedisDeployment deployment, ILogger logger) : IAsyncDisposable
{
    private readonly ConcurrentDictionary<StreamPart, PartitionMonitor> _partitions = new();

    /// <summary>Returns the current sums of each group for all partitions, without the number of its consumers.</summary>
    public Task<IReadOnlyList<ConsumerGroupStatus>> ReadAsync(EventStream stream, CancellationToken cancellationToken)
        => SumAsync(stream.Parts.Select(part => MonitorOf(part).ReadAsync(stream, cancellationToken)));

    /// <summary>Does the same as <see cref="ReadAsync"/>, but reuses the last reading of each partition that has no work.</summary>
    public Task<IReadOnlyList<ConsumerGroupStatus>> SampleAsync(EventStream stream, CancellationToken cancellationToken)
        => SumAsync(stream.Parts.Select(part => SampleAsync(stream, part, cancellationToken)));

    /// <inheritdoc cref="PartitionMonitor.SampleAsync"/>
    public Task<IReadOnlyList<ConsumerGroupStatus>> SampleAsync(EventStream stream, StreamPart part, CancellationToken cancellationToken)
        => MonitorOf(part).SampleAsync(stream, cancellationToken);

    /// <summary>Keeps later callers from sharing a reading that has already begun.</summary>
    public void Invalidate()
    {
        foreach (var partition in _partitions.Values)
        {
            partition.Invalidate();
        }
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var partition in _partitions.Values)
        {
            await partition.DisposeAsync().ConfigureAwait(false);
        }
    }

    private static async Task<IReadOnlyList<ConsumerGroupStatus>> SumAsync(IEnumerable<Task<IReadOnlyList<ConsumerGroupStatus>>> queries)
    {
        var parts = await Task.WhenAll(queries).ConfigureAwait(false);
        var groups = parts
            .SelectMany(statuses => statuses)
            .GroupBy(status => status.Group)
            .OrderBy(group => group.Key, StringComparer.Ordinal);
        return [.. groups.Select(group => RedisConsumerGroups.Sum([.. group], consumers: 0)!)];
    }

    private PartitionMonitor MonitorOf(StreamPart part) => _partitions.GetOrAdd(part, _ => new PartitionMonitor(deployment, part, logger));
}
