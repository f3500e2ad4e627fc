using System.Runtime.CompilerServices;
using AspireRedis.Coordination.Failover;
using AspireRedis.Coordination.Streams.Consuming;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Reads a stream without a consumer group: first the existing entries, and then new ones as they arrive.</summary>
/// <remarks>
/// <para>
/// Every reader receives every entry, and nothing is acknowledged. Use this class for short streams, such as change notifications that are
/// written with <c>XADD ... MAXLEN ~ 10000</c>.
/// </para>
/// <para>
/// Each reader has its own connection, and reconnects after a failover. If the last entry that it has read was lost or trimmed, it starts
/// again at the beginning of the stream. The reader then sets <see cref="StreamTailBatch.StartsAnew"/>, so that no entry is skipped
/// unnoticed.
/// </para>
/// <para>
/// Safe for concurrent use.
/// </para>
/// </remarks>
public sealed class StreamTail
{
    private const string FirstId = "0-0";

    // The minimum time between two reads, so that a busy stream is read in batches. An entry that arrives after a pause is not delayed.
    private static readonly TimeSpan s_minInterval = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan s_blockTimeout = TimeSpan.FromSeconds(5);

    private readonly RedisDeployment _deployment;
    private readonly string _key;
    private readonly TimeProvider _clock;
    private readonly ILogger _logger;

    /// <summary>Initializes the reader. It connects on first use.</summary>
    /// <param name="deployment">The Redis deployment that has the stream.</param>
    /// <param name="key">The key of the stream, which does not have to exist yet.</param>
    /// <param name="clock">The clock for delays between reads; null for the system clock.</param>
    /// <param name="logger">The logger for lost connections; null to disable logging.</param>
    /// <exception cref="ArgumentException">The key is empty.</exception>
    public StreamTail(RedisDeployment deployment, string key, TimeProvider? clock = null,
        ILogger<StreamTail>? logger = null)
    {
        ArgumentNullException.ThrowIfNull(deployment);
        ArgumentException.ThrowIfNullOrWhiteSpace(key);
        _deployment = deployment;
        _key = key;
        _clock = clock ?? TimeProvider.System;
        _logger = logger ?? NullLogger<StreamTail>.Instance;
    }

    /// <summary>
    /// Gets the maximum number of entries per read. If entries are large, a read returns fewer of them, so that it uses only about 4 MB of
    /// memory. Default 500.
    /// </summary>
    /// <exception cref="ArgumentOutOfRangeException">The value is below 1.</exception>
    public int BatchSize
    {
        get;
        init
        {
            ArgumentOutOfRangeException.ThrowIfLessThan(value, 1);
            field = value;
        }
    } = 500;

    /// <summary>
    /// Reads the stream until the token is cancelled. The first batch is returned immediately, even if the stream is empty.
    /// </summary>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="RegionNotActiveException">The region is a standby, or has become one.</exception>
    /// <exception cref="RedisServerException">The key does not hold a stream, or the user is not allowed to read it.</exception>
    /// <exception cref="OperationCanceledException">The token was cancelled.</exception>
    public async IAsyncEnumerable<StreamTailBatch> ReadAsync([EnumeratorCancellation] CancellationToken cancellationToken = default)
    {
        var position = new Position();
        var pause = TimeSpan.Zero;
        while (true)
        {
            cancellationToken.ThrowIfCancellationRequested();
            var (connection, failure) = await TryAsync<DedicatedConnection>(
                async () => await OpenAsync(cancellationToken).ConfigureAwait(false), cancellationToken).ConfigureAwait(false);
            if (connection is not null)
            {
                await using (connection.ConfigureAwait(false))
                {
                    while (true)
                    {
                        var began = _clock.GetTimestamp();
                        (var batch, failure) = await TryAsync(() => ReadAsync(connection, position, cancellationToken), cancellationToken)
                            .ConfigureAwait(false);
                        if (failure is not null)
                        {
                            break;
                        }
                        pause = TimeSpan.Zero;
                        if (batch is not null)
                        {
                            yield return batch;
                        }
                        if (position.IsCaughtUp && s_minInterval - _clock.GetElapsedTime(began) is var left && left > TimeSpan.Zero)
                        {
                            await Task.Delay(left, _clock, cancellationToken).ConfigureAwait(false);
                        }
                    }
                }
            }
            pause = TimeSpan.FromMilliseconds(Math.Clamp(2 * pause.TotalMilliseconds, 50, 1000));
            _deployment.PrimaryOf(_key).ReportFailure(failure!);
            _logger.LogInformation("The reader of {Stream} lost its connection and is reconnecting: {Reason}", _key, failure!.Message);
            await Task.Delay(pause, _clock, cancellationToken).ConfigureAwait(false);
        }
    }

    private async Task<DedicatedConnection> OpenAsync(CancellationToken cancellationToken)
    {
        var primary = _deployment.PrimaryOf(_key);
        if (primary.Guard is { } guard)
        {
            await guard.EnterAsync(cancellationToken).ConfigureAwait(false);
        }
        return await primary.OpenDedicatedAsync($"{_key}-tail", s_blockTimeout, RedisPrimary.RetryTimeout, cancellationToken)
            .ConfigureAwait(false);
    }

    /// <summary>Reads the next entries once. Returns null if there is nothing to report.</summary>
    private async Task<StreamTailBatch?> ReadAsync(DedicatedConnection connection, Position position, CancellationToken cancellationToken)
    {
        var database = connection.Database;
        var (last, startsAnew, wasCaughtUp) = (position.Last, position.IsNew, position.IsCaughtUp);
        // If the reader has caught up, the server holds the request until a new entry arrives.
        object[] block = position.IsCaughtUp ? ["BLOCK", (long)s_blockTimeout.TotalMilliseconds] : [];
        var count = position.ReadSize.CountToRead(BatchSize);
        object[] arguments = ["COUNT", count, .. block, "STREAMS", (RedisKey)_key, last?.Id ?? FirstId];
        var reading = database.ExecuteAsync("XREAD", arguments);
        // This command runs after the read, on the same connection. Streams are trimmed from the beginning. If the last entry that was read
        // still exists, no entry was removed between that entry and the first one of the reply.
        var there = last is null ? null : database.StreamRangeAsync(_key, last.Value.Id, last.Value.Id);
        await Task.WhenAll(reading, there ?? Task.CompletedTask).WaitAsync(cancellationToken).ConfigureAwait(false);
        if (there is not null && !(await there.ConfigureAwait(false) is [var entry] && AreSame(entry, last!.Value)))
        {
            // The last entry is missing or was replaced, so entries before this reply may be missing too.
            position.Restart();
            return await ReadAsync(connection, position, cancellationToken).ConfigureAwait(false);
        }
        var reply = await reading.ConfigureAwait(false);
        var entries = reply.IsNull ? [] : Array.ConvertAll(StreamEntryReply.ParseAll(reply[0][1]), e => new StreamEntry(e.Id, e.Fields));
        position.Read(entries, entries.Length < count);
        // After a full batch, the reader cannot tell whether more entries follow. If there are none, an empty batch reports this.
        return entries.Length > 0 || startsAnew || position.IsCaughtUp != wasCaughtUp
            ? new StreamTailBatch(startsAnew, position.IsCaughtUp, entries) : null;
    }

    /// <summary>Runs an action. If the failure is temporary, returns the exception, so that the reader can try again.</summary>
    private static async Task<(T? Result, Exception? Failure)> TryAsync<T>(Func<Task<T?>> action, CancellationToken cancellationToken)
        where T : class
    {
        try
        {
            return (await action().ConfigureAwait(false), null);
        }
        catch (Exception e) when (!cancellationToken.IsCancellationRequested && IsPassing(e))
        {
            return (null, e);
        }
    }

    private static bool IsPassing(Exception e) => e is not RegionNotActiveException && e is not RedisServerException
        ? e.IsRedisError() || e is ObjectDisposedException
        : RedisFailure.Of(e) == RedisFailureKind.NotApplied;

    private static bool AreSame(in StreamEntry one, in StreamEntry other)
        => one.Values.Length == other.Values.Length
            && one.Values.Zip(other.Values).All(pair => pair.First.Name == pair.Second.Name && pair.First.Value == pair.Second.Value);

    private sealed class Position
    {
        /// <summary>The last entry that was read; null before the first.</summary>
        public StreamEntry? Last { get; private set; }

        /// <summary>Gets whether the next read starts at the beginning of the stream.</summary>
        public bool IsNew { get; private set; } = true;

        public bool IsCaughtUp { get; private set; }

        public ReadSize ReadSize { get; } = new();

        public void Restart()
        {
            (Last, IsNew, IsCaughtUp) = (null, true, false);
        }

        public void Read(StreamEntry[] entries, bool isCaughtUp)
        {
            (IsNew, IsCaughtUp) = (false, isCaughtUp);
            if (entries.Length > 0)
            {
                Last = entries[^1];
                ReadSize.Learn(entries);
            }
        }
    }
}

/// <summary>The entries of one read by a <see cref="StreamTail"/>.</summary>
/// <param name="StartsAnew">
/// true if this batch starts at the beginning of the stream, so that you must discard the entries of earlier batches. The value is true for
/// the first batch, and after a failover or a trim has removed entries that the reader needs to continue.
/// </param>
/// <param name="IsCaughtUp">true if the stream has no further entries at the moment; otherwise, false.</param>
/// <param name="Entries">The entries, in order. The list is empty if the batch only reports that there are no further entries.</param>
public sealed record StreamTailBatch(bool StartsAnew, bool IsCaughtUp, IReadOnlyList<StreamEntry> Entries);

/// <summary>
/// Chooses how many entries to read, based on the size of earlier entries. Redis can limit only the number of entries, and a hundred large
/// entries could use too much memory.
/// </summary>
internal sealed class ReadSize
{
    /// <summary>The maximum size of a read, in bytes. A read exceeds this size only if entries are larger than expected.</summary>
    public const long MaxBytes = 4 * 1024 * 1024;

    // Assume large entries until the first ones have arrived.
    private long _bytesPerEntry = 1024 * 1024;

    /// <summary>Returns the size of the names and values of an entry.</summary>
    public static long Measure(NameValueEntry[] fields) => fields.Sum(f => f.Name.Length() + f.Value.Length());

    /// <summary>Returns the number of entries to read, from 1 to <paramref name="max"/>.</summary>
    /// <param name="max">The maximum number of entries.</param>
    /// <param name="room">The total size that the entries should not exceed, in bytes.</param>
    public int CountToRead(int max, long room = MaxBytes) => (int)Math.Clamp(room / _bytesPerEntry, 1, max);

    /// <summary>Updates the expected size with the entries of a read.</summary>
    public void Learn(StreamEntry[] entries) => Learn(entries.Sum(e => Measure(e.Values)), entries.Length);

    /// <inheritdoc cref="Learn(StreamEntry[])"/>
    public void Learn(long bytes, int entries)
    {
        if (entries > 0)
        {
            // The expected size shrinks slowly, so that one small entry between large ones does not cause a large read.
            _bytesPerEntry = Math.Max(Math.Max(bytes / entries, _bytesPerEntry / 2), 1);
        }
    }
}
