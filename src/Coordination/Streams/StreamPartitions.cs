using System.Collections.Concurrent;
using System.Globalization;
using System.Net;
using System.Text;
using AspireRedis.Coordination.Diagnostics;
using AspireRedis.Coordination.Failover;
using AspireRedis.Coordination.Failover.Cluster;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Defines how events are divided into partitions. You cannot change the name or the number of partitions of a topic that contains events.
/// </summary>
/// <remarks>
/// <para>
/// Several topics can share the same partitions. Events with the same key are then in partitions with the same number. The Redis keys of
/// these partitions have the same hash tag, <see cref="TagOf(int)"/>. One script can therefore change several topics and related data, even
/// in a Redis Cluster. With a single partition, keys have no hash tag.
/// </para>
/// <para>
/// The partition number is the CRC16 of the key's UTF-8 bytes, modulo <see cref="Count"/>. Future versions will not change this
/// calculation. It uses the CRC16 variant of Redis Cluster (XMODEM: polynomial 0x1021, initial value 0, not reflected). Unlike Redis
/// Cluster, it always includes the whole key, even if the key contains braces.
/// </para>
/// <para>
/// Instances are immutable and safe for concurrent use.
/// </para>
/// </remarks>
public sealed record StreamPartitions
{
    /// <summary>The maximum number of partitions. For each partition, a consumer group needs two connections and a lease.</summary>
    public const int MaxCount = 1024;

    /// <summary>Initializes the partitions.</summary>
    /// <param name="name">The name for hash tags such as <c>{NAME:3}</c>. It must not contain braces.</param>
    /// <param name="count">The number of partitions, from 1 to <see cref="MaxCount"/>.</param>
    /// <exception cref="ArgumentException">The name is empty or contains a brace, or the number is out of range.</exception>
    public StreamPartitions(string name, int count)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(name);
        if (name.AsSpan().ContainsAny('{', '}'))
        {
            throw new ArgumentException("The name must not contain braces, because it becomes a part of a hash tag.", nameof(name));
        }
        ArgumentOutOfRangeException.ThrowIfLessThan(count, 1);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(count, MaxCount);
        Name = name;
        Count = count;
    }

    /// <summary>Gets the name that is used in hash tags.</summary>
    public string Name { get; }

    /// <summary>Gets the number of partitions.</summary>
    public int Count { get; }

    /// <summary>Returns the partition number for a key, starting at 0.</summary>
    /// <param name="key">The key of an event, such as an order id.</param>
    public int NumberOf(string key)
    {
        ArgumentNullException.ThrowIfNull(key);
        return Count == 1 ? 0 : KeySlot.Crc16(Encoding.UTF8.GetBytes(key)) % Count;
    }

    /// <summary>
    /// Returns the hash tag of a partition, such as <c>{NAME:3}</c>. Use it in the Redis keys of data that belongs to the partition. With a
    /// single partition, the tag is empty.
    /// </summary>
    /// <param name="number">The number of the partition, starting at 0.</param>
    /// <exception cref="ArgumentOutOfRangeException">No partition has this number.</exception>
    public string TagOf(int number)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(number);
        ArgumentOutOfRangeException.ThrowIfGreaterThanOrEqual(number, Count);
        return Count == 1 ? "" : string.Create(CultureInfo.InvariantCulture, $"{{{Name}:{number}}}");
    }

    /// <summary>Returns the hash tag of the partition that <paramref name="key"/> belongs to.</summary>
    /// <inheritdoc cref="TagOf(int)"/>
    /// <inheritdoc cref="NumberOf"/>
    public string TagOf(string key) => TagOf(NumberOf(key));
}

/// <summary>
/// The exception that is thrown when this process and Redis have different partitions for a topic. Nothing was written, because events with
/// the same key could otherwise end up in two partitions.
/// </summary>
public sealed class StreamPartitionsException : Exception
{
    internal StreamPartitionsException(string topic, StreamPartitions asked, StreamPartitions recorded)
        : base($"The topic '{topic}' has {Text(recorded)} in Redis, but was used with {Text(asked)}. The number of partitions cannot be changed. "
            + "Use a new topic instead.")
    {
        Topic = topic;
        Asked = asked.Count;
        Recorded = recorded.Count;
    }

    /// <summary>Gets the key of the topic.</summary>
    public string Topic { get; }

    /// <summary>Gets the number of partitions that this process uses.</summary>
    public int Asked { get; }

    /// <summary>Gets the number of partitions that the topic has in Redis.</summary>
    public int Recorded { get; }

    private static string Text(StreamPartitions partitions)
        => partitions.Count == 1 ? "1 partition" : $"{partitions.Count} partitions '{partitions.Name}'";
}

/// <summary>Checks that the partitions of a topic match those recorded in Redis. Safe for concurrent use.</summary>
/// <remarks>
/// The partition record is stored at the topic's key. Without partitions, this key holds the stream itself. Redis therefore rejects the
/// commands of a process that does not know about the topic's partitions.
/// </remarks>
internal sealed class PartitionRecords(RedisDeployment deployment)
{
    private static readonly RedisScript s_record = RedisScript.Load<PartitionRecords>("record-partitions", repeatable: true);

    // The primary on which the partitions were last checked. A failover can lose the record, so the check is repeated on each new primary.
    private readonly ConcurrentDictionary<(string Topic, StreamPartitions Partitions), EndPoint?> _compared = new();

    /// <summary>
    /// Checks the partitions of a topic, or records them if the topic is new. The result is cached until the primary changes.
    /// </summary>
    /// <param name="topic">The key of the topic.</param>
    /// <param name="partitions">The partitions that this process uses. If there are none, or only one, there is nothing to check.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="StreamPartitionsException">The topic has different partitions in Redis.</exception>
    public ValueTask EnsureAsync(string topic, StreamPartitions? partitions, CancellationToken cancellationToken)
        => partitions is not { Count: > 1 }
            || (_compared.TryGetValue((topic, partitions), out var at) && Equals(at, deployment.PrimaryOf(topic).KnownEndPoint))
            ? ValueTask.CompletedTask
            : new ValueTask(CompareAsync(topic, partitions, cancellationToken));

    /// <summary>Checks the partitions of all topics that the events belong to.</summary>
    /// <inheritdoc cref="EnsureAsync(string, StreamPartitions?, CancellationToken)" path="/exception"/>
    public async ValueTask EnsureAsync(IReadOnlyList<StreamAppend> appends, CancellationToken cancellationToken)
    {
        foreach (var append in appends)
        {
            await EnsureAsync(append.Part.Topic, append.Partitions, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Checks or records the partitions without using the cached result, because the record may have been deleted together with the data.
    /// </summary>
    /// <inheritdoc cref="EnsureAsync(string, StreamPartitions?, CancellationToken)" path="/exception"/>
    public async Task CompareAsync(string topic, StreamPartitions partitions, CancellationToken cancellationToken)
    {
        var primary = deployment.PrimaryOf(topic).KnownEndPoint;
        var reply = (RedisValue[])(await deployment.EvaluateAsync(
            s_record, [topic], [partitions.Name, partitions.Count], cancellationToken).ConfigureAwait(false))!;
        var recorded = Read(reply[0], reply[1])
            ?? throw new RedisServerException(RedisErrorKind.WrongType, CommandFlags.None,
                $"WRONGTYPE The key '{topic}' does not contain a topic.");
        // The name does not matter if there is only one partition.
        if (recorded != partitions && (recorded.Count > 1 || partitions.Count > 1))
        {
            throw new StreamPartitionsException(topic, partitions, recorded);
        }
        _compared[(topic, partitions)] = primary;
    }

    /// <summary>
    /// Throws a clearer exception if a command failed because the topic has partitions that this process does not know about.
    /// </summary>
    /// <exception cref="StreamPartitionsException">The topic has partitions.</exception>
    public async Task ThrowIfPartitionedAsync(string topic, Exception failure, CancellationToken cancellationToken)
    {
        if (failure is not RedisServerException { Kind: RedisErrorKind.WrongType })
        {
            return;
        }
        try
        {
            var record = await deployment.RunAsync(
                topic, database => database.HashGetAsync(topic, ["name", "partitions"]), repeatable: true, cancellationToken)
                    .ConfigureAwait(false);
            if (Read(record[0], record[1]) is { } recorded)
            {
                throw new StreamPartitionsException(topic, new StreamPartitions("-", 1), recorded);
            }
        }
        catch (RedisException)
        {
            // The caller throws the original failure.
        }
    }

    private static StreamPartitions? Read(RedisValue name, RedisValue count)
        => count.TryParse(out int number) && number is >= 1 and <= StreamPartitions.MaxCount
            ? new StreamPartitions(name.IsNullOrEmpty ? "-" : (string)name!, number)
            : null;
}

/// <summary>
/// Prevents the host from starting if it and Redis have different partitions for a topic. If Redis is unavailable at startup, the
/// partitions are checked when the topic is first used.
/// </summary>
internal sealed class PartitionRequirement(
    RedisDeployment deployment, string topic, StreamPartitions partitions, ILogger<PartitionRequirement> logger) : IHostedService
{
    private static readonly TimeSpan s_timeout = TimeSpan.FromSeconds(2);

    /// <exception cref="StreamPartitionsException">The topic has different partitions in Redis.</exception>
    public async Task StartAsync(CancellationToken cancellationToken)
    {
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        timeout.CancelAfter(s_timeout);
        try
        {
            // Use another thread, because the deployment connects on first use, which can block.
            await Background.Run(() => new PartitionRecords(deployment).CompareAsync(topic, partitions, timeout.Token))
                .WaitAsync(timeout.Token).ConfigureAwait(false);
        }
        catch (Exception e) when (e.IsRedisError() || e is RegionNotActiveException
            || (e is OperationCanceledException && !cancellationToken.IsCancellationRequested))
        {
            logger.LogWarning(
                "The partitions of '{Topic}' could not be checked at startup. They are checked again before the first event. {Reason}", topic,
                e is OperationCanceledException ? "Redis did not respond." : e.Message);
        }
    }

    public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;
}
