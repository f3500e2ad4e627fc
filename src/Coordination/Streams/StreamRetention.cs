using AspireRedis.Coordination.Diagnostics;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Removes old entries that every consumer group has handled.</summary>
/// <remarks>
/// <para>
/// Entries that a group has not acknowledged yet are kept, regardless of their age. An unused group
/// prevents trimming until you delete it with <see cref="StreamGroups.DeleteAsync"/>.
/// </para>
/// <para>
/// Safe for concurrent use.
/// </para>
/// </remarks>
/// <param name="deployment">The Redis deployment. It connects on first use.</param>
public sealed class StreamTrimmer(RedisDeployment deployment)
{
    private static readonly RedisScript s_trim = RedisScript.Load<StreamTrimmer>("trim", repeatable: true);

    private readonly RedisDeployment _deployment = deployment ?? throw new ArgumentNullException(nameof(deployment));

    /// <summary>Removes the entries of a stream that every group has handled and that are older than <paramref name="keepFor"/>.</summary>
    /// <param name="stream">The key of the stream.</param>
    /// <param name="keepFor">
    /// The time for which handled entries are kept, so that you can replay them. Zero removes them as soon as possible. Redis removes
    /// entries in blocks, so up to a hundred older entries may remain.
    /// </param>
    /// <param name="cancellationToken">
    /// The token to monitor for cancellation requests. After a cancellation, Redis may still remove some entries.
    /// </param>
    /// <returns>The number of removed entries, which is too low if a reply was lost.</returns>
    /// <exception cref="RedisUnavailableException">No primary accepted the command in time.</exception>
    /// <exception cref="RedisOutcomeUnknownException">No reply arrived in time; entries may have been removed.</exception>
    public async Task<long> TrimAsync(string stream, TimeSpan keepFor, CancellationToken cancellationToken = default)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(stream);
        ArgumentOutOfRangeException.ThrowIfLessThan(keepFor, TimeSpan.Zero);
        // Each call removes a limited number of entries, so that it blocks the server only for a few milliseconds.
        for (long removed = 0; ;)
        {
            cancellationToken.ThrowIfCancellationRequested();
            var step = (long)await _deployment.EvaluateAsync(s_trim, [stream], [(long)keepFor.TotalMilliseconds], cancellationToken)
                .ConfigureAwait(false);
            if (step == 0)
            {
                return removed;
            }
            removed += step;
        }
    }
}

/// <summary>The options for removing old entries and dead letters of a stream.</summary>
public sealed class StreamRetentionOptions
{
    /// <summary>Gets or sets how long handled entries are kept. Null, the default, means no limit.</summary>
    public TimeSpan? RetentionPeriod { get; set; }

    /// <summary>Gets or sets how long the dead letters of the stream are kept. Null, the default, means no limit.</summary>
    public TimeSpan? DeadLetterRetentionPeriod { get; set; }

    /// <summary>
    /// Gets or sets the function that returns whether an old dead letter can be deleted. Use it to keep dead letters that still need a
    /// decision. If null, which is the default, all old dead letters are deleted.
    /// </summary>
    public Func<DeadLetter, CancellationToken, ValueTask<bool>>? MayDeleteDeadLetter { get; set; }

    /// <summary>Gets or sets the time between two runs. Default 1 min, at most 30 days.</summary>
    public TimeSpan Interval { get; set; } = TimeSpan.FromMinutes(1);

    internal void Validate()
    {
        if (RetentionPeriod is { } keepFor)
        {
            ArgumentOutOfRangeException.ThrowIfLessThan(keepFor, TimeSpan.Zero, nameof(RetentionPeriod));
        }
        if (DeadLetterRetentionPeriod is { } keepLetters)
        {
            ArgumentOutOfRangeException.ThrowIfLessThan(keepLetters, TimeSpan.Zero, nameof(DeadLetterRetentionPeriod));
        }
        OptionRange.CheckTime(Interval, TimeSpan.FromMilliseconds(100));
    }
}

/// <summary>
/// Regularly removes old entries and dead letters from a stream while the host runs. Several instances can do this at the same time. Each
/// additional instance costs only one script call per run.
/// </summary>
internal sealed class StreamRetentionService(
    RedisDeployment deployment, StreamTrimmer trimmer, DeadLetters letters, string stream,
    StreamRetentionOptions options, TimeProvider clock, ILogger<StreamRetentionService> logger) : BackgroundService
{
    protected override Task ExecuteAsync(CancellationToken stoppingToken)
        => options is { RetentionPeriod: null, DeadLetterRetentionPeriod: null } ? Task.CompletedTask
            : Periodic.RunAsync(options.Interval, clock, () => TrimAsync(stoppingToken),
                e => logger.LogWarning("Could not trim {Stream}. The next run will retry: {Reason}", stream, e.Message),
                stoppingToken);

    private async Task TrimAsync(CancellationToken stopping)
    {
        await deployment.WaitUntilActiveAsync(stopping).ConfigureAwait(false);
        if (options.RetentionPeriod is { } keepFor && await trimmer.TrimAsync(stream, keepFor, stopping)
            .ConfigureAwait(false) is > 0 and var removed)
        {
            logger.LogInformation("Removed {Removed} entries of {Stream} that were handled and older than {RetentionPeriod}.",
                removed, stream, keepFor);
        }
        if (options.DeadLetterRetentionPeriod is { } keepLetters
            && await letters.RemoveOlderAsync(stream, keepLetters, options.MayDeleteDeadLetter, stopping)
                .ConfigureAwait(false) is > 0 and var deleted)
        {
            logger.LogWarning("Deleted {Deleted} dead letters of {Stream} that were older than {RetentionPeriod}.",
                deleted, stream, keepLetters);
        }
    }
}
