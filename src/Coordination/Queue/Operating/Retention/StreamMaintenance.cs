using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>
/// Trims the streams that this instance publishes to, and samples all their groups. The backlog of a group is therefore visible even if all
/// its consumers have stopped.
/// </summary>
internal sealed class StreamMaintenance(
    RedisDeployment deployment,
    EventTypes events,
    RedisDeadLetters letters,
    TimeProvider clock,
    ILogger<StreamMaintenance> logger)
    : BackgroundService
{
    private static readonly TimeSpan s_sampleInterval = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_trimInterval = TimeSpan.FromMinutes(1);

    private readonly Dictionary<StreamPart, IReadOnlyList<string>> _sampled = [];

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        // The connection already logs that Redis is unavailable.
        var sampling = RepeatAsync(s_sampleInterval, SampleAsync, LogLevel.Debug, stoppingToken);
        var trimming = RepeatAsync(s_trimInterval, TrimAsync, LogLevel.Warning, stoppingToken);
        await Task.WhenAll(sampling, trimming).ConfigureAwait(false);

        foreach (var (part, groups) in _sampled)
        {
            Forget(part, groups);
        }
    }

    private static void Forget(StreamPart part, IEnumerable<string> groups)
    {
        foreach (var group in groups)
        {
            GroupGauges.Forget(part, group);
        }
    }

    private Task RepeatAsync(
        TimeSpan interval,
        Func<EventStream, StreamPart, CancellationToken, Task> workAsync,
        LogLevel level,
        CancellationToken stopping)
    {
        return Loop.EveryAsync(interval, clock, RunAsync, e => Log(e, "the streams"), stopping);

        async Task RunAsync()
        {
            await deployment.WaitUntilActiveAsync(stopping).ConfigureAwait(false);
            foreach (var stream in events.Streams.Where(stream => stream.IsOwned || stream.DeadLetterRetentionPeriod is not null))
            {
                foreach (var part in stream.Parts)
                {
                    try
                    {
                        await workAsync(stream, part, stopping).ConfigureAwait(false);
                    }
                    catch (Exception e) when (!stopping.IsCancellationRequested)
                    {
                        Log(e, part.Key);
                    }
                }
            }
        }

        void Log(Exception e, string stream)
        {
            logger.Log(level, "Maintenance of {Stream} failed and will be retried: {Reason}", stream, e.Message);
        }
    }

    private async Task SampleAsync(EventStream stream, StreamPart part, CancellationToken stopping)
    {
        var groups = await RedisGroup.ListNamesAsync(deployment, [part], stopping).ConfigureAwait(false);
        Forget(part, _sampled.GetValueOrDefault(part, []).Except(groups));
        _sampled[part] = groups;
        foreach (var group in groups)
        {
            await GroupGauges.SampleAsync(deployment, part, group, stopping).ConfigureAwait(false);
        }
    }

    private async Task TrimAsync(EventStream stream, StreamPart part, CancellationToken stopping)
    {
        // Trimming would make a running erasure start its copy of the stream again.
        var copy = StreamKeys.CopyOf(part.Key);
        if (await deployment.RunAsync(copy, database => database.KeyExistsAsync(copy), repeatable: true, stopping).ConfigureAwait(false))
        {
            return;
        }

        var trimmer = new StreamTrimmer(deployment);
        var removed = stream.IsOwned ? await trimmer.TrimAsync(part.Key, stream.RetentionPeriod, stopping).ConfigureAwait(false) : 0;
        if (removed > 0)
        {
            logger.LogInformation(
                "Removed {Removed} entries of {Stream} that were handled and older than {RetentionPeriod}.",
                removed, part.Key, stream.RetentionPeriod);
        }

        if (stream.DeadLetterRetentionPeriod is { } period && part == stream.Parts[0])
        {
            await DeleteOldDeadLettersAsync(stream, period, stopping).ConfigureAwait(false);
        }
    }

    private async Task DeleteOldDeadLettersAsync(EventStream stream, TimeSpan period, CancellationToken stopping)
    {
        // This call covers all partitions.
        var filter = new DeadLetterFilter { OlderThan = period };
        var batch = await letters.DeleteAllAsync(stream.Name, filter, null, int.MaxValue, stopping)
            .ConfigureAwait(false);
        if (batch.Count > 0)
        {
            logger.LogWarning(
                "Deleted {Deleted} dead letters of {Stream} that were older than {RetentionPeriod}.",
                batch.Count,
                stream.Name,
                period);
        }
    }
}
