using System.Collections.Concurrent;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Trims the streams that this instance publishes to or handles, and samples all their groups.</summary>
/// <remarks>The backlog of a group is therefore visible even if all its consumers have stopped.</remarks>
internal sealed class StreamMaintenance(
    RedisDeployment deployment,
    EventTypes events,
    IReadOnlyList<ConsumerGroupRegistration> ownGroups,
    IConsumerGroups groups,
    StoredRetention retention,
    RedisDeadLetters letters,
    GroupMonitor monitor,
    TimeProvider clock,
    ILogger<StreamMaintenance> logger)
    : BackgroundService
{
    private static readonly TimeSpan s_sampleInterval = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_trimInterval = TimeSpan.FromMinutes(1);

    private readonly Dictionary<StreamPart, IReadOnlyList<ConsumerGroupStatus>> _sampled = [];
    private readonly ConcurrentDictionary<StreamPart, List<Finding>> _findings = [];

    /// <summary>Gets a finding for each group that keeps a stream from being trimmed, because nobody reads it.</summary>
    public IEnumerable<Finding> Findings => _findings.Values.SelectMany(findings => findings);

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        var storing = Loop.KeepRunningAsync(s_sampleInterval, clock, StoreAsync, OnFailure, stoppingToken);
        var sampling = Loop.EveryAsync(s_sampleInterval, clock, SampleAllAsync, OnFailure, stoppingToken);

        // An instance may not live for a whole interval.
        var trimming = Loop.EveryAsync(s_trimInterval, clock, TrimAllAsync, OnFailure, stoppingToken, startNow: true);
        await Task.WhenAll(storing, sampling, trimming).ConfigureAwait(false);

        foreach (var (part, statuses) in _sampled)
        {
            Forget(part, statuses);
        }

        Task StoreAsync() => KeepSettingsStoredAsync(stoppingToken);

        Task SampleAllAsync() => ForEachStreamAsync(SampleAsync, stoppingToken);

        Task TrimAllAsync() => ForEachStreamAsync(TrimAsync, stoppingToken);

        void OnFailure(Exception e) => Log(e, "the streams");
    }

    private static void Forget(StreamPart part, IEnumerable<ConsumerGroupStatus> statuses)
    {
        foreach (var status in statuses)
        {
            GroupGauges.Forget(part, status.Group);
        }
    }

    private async Task KeepSettingsStoredAsync(CancellationToken stopping)
    {
        while (true)
        {
            var published = events.FirstPublish.Next;
            var reconnected = deployment.Reconnected.Next;
            await deployment.WaitUntilActiveAsync(stopping).ConfigureAwait(false);

            // A new or restarted primary may lack the settings, and another service could then trim too much.
            var failovers = deployment.Primaries.Select(primary => primary.Route?.Changed).OfType<Task>().ToList();

            // If this fails, the next round of trimming repeats it.
            await ForEachStreamAsync(StoreSettingsAsync, stopping).ConfigureAwait(false);
            await Task.WhenAny([.. failovers, reconnected, published]).WaitAsync(stopping).ConfigureAwait(false);
        }
    }

    private async Task StoreSettingsAsync(EventStream stream, CancellationToken stopping)
    {
        if (!stream.IsOwned)
        {
            return;
        }

        await retention.StoreAsync(stream, stopping).ConfigureAwait(false);
        await CreateGroupsAsync(stream, stream.RequiredGroups, stopping).ConfigureAwait(false);
        if (!stream.IsHandled)
        {
            // Otherwise, the first event would need the shard of this key, which may be down by then.
            await stream.Layout.EnsureAsync(deployment, store: true, stopping).ConfigureAwait(false);
        }
    }

    private async Task CreateGroupsAsync(EventStream stream, IEnumerable<string> names, CancellationToken stopping)
    {
        foreach (var name in names)
        {
            await TryAsync(() => groups.CreateAsync(stream.Name, name, StartPosition.Beginning, stopping), stream.Name, stopping)
                .ConfigureAwait(false);
        }
    }

    private async Task ForEachStreamAsync(Func<EventStream, CancellationToken, Task> workAsync, CancellationToken stopping)
    {
        await deployment.WaitUntilActiveAsync(stopping).ConfigureAwait(false);
        foreach (var stream in events.Streams)
        {
            await TryAsync(() => workAsync(stream, stopping), stream.Name, stopping).ConfigureAwait(false);
        }
    }

    private async Task SampleAsync(EventStream stream, CancellationToken stopping)
    {
        foreach (var part in stream.Parts)
        {
            await TryAsync(() => SampleAsync(stream, part, stopping), part.Key, stopping).ConfigureAwait(false);
        }
    }

    private async Task SampleAsync(EventStream stream, StreamPart part, CancellationToken stopping)
    {
        if (!stream.IsOwned && !stream.IsHandled)
        {
            return;
        }

        var all = await monitor.SampleAsync(stream, part, stopping).ConfigureAwait(false);
        var statuses = all.Where(IsMeasuredHere).ToList();
        var previous = _sampled.GetValueOrDefault(part, []);
        Forget(part, previous.ExceptBy(statuses.Select(status => status.Group), status => status.Group));
        _sampled[part] = statuses;
        foreach (var status in statuses)
        {
            GroupGauges.Record(part, status);
            LogNewLoss(part, status, previous.FirstOrDefault(earlier => earlier.Group == status.Group));
        }

        // The health should recover soon after an operator has deleted the group.
        if (_findings.GetValueOrDefault(part) is { Count: > 0 })
        {
            var rules = await retention.ReadAsync(stream, stopping).ConfigureAwait(false);
            FindForgottenGroups(part, all, rules?.Period ?? TimeSpan.MaxValue);
        }
    }

    // Only its own instances measure a projection. Otherwise, the backlog of an unused version would raise alerts.
    private bool IsMeasuredHere(ConsumerGroupStatus status)
        => !status.MayRest || ownGroups.Contains(new(status.Stream, status.Group));

    private void LogNewLoss(StreamPart part, ConsumerGroupStatus status, ConsumerGroupStatus? previous)
    {
        if (status.LostEntries == 0 || status.LostEntries == previous?.LostEntries)
        {
            return;
        }

        logger.LogError(
            "At least {Lost} entries of {Stream} were deleted before group {Group} had handled them. "
            + "Find the client that uses MAXLEN, XTRIM or XDEL on this key, and publish the events again.",
            status.LostEntries, part.Key, status.Group);
    }

    private async Task TrimAsync(EventStream stream, CancellationToken stopping)
    {
        // A restart or a restore may have lost the period or a required group.
        await StoreSettingsAsync(stream, stopping).ConfigureAwait(false);

        var isUsed = stream.IsOwned || stream.IsHandled;
        if (isUsed && await retention.ReadAsync(stream, stopping).ConfigureAwait(false) is { } rules)
        {
            // A group that stays missing would prevent trimming, and no health check would report it.
            await CreateGroupsAsync(stream, rules.RequiredGroups.Except(stream.RequiredGroups), stopping).ConfigureAwait(false);
            foreach (var part in stream.Parts)
            {
                await TryAsync(() => TrimAsync(stream, part, rules, stopping), part.Key, stopping).ConfigureAwait(false);
            }
        }

        if (stream.DeadLetterRetentionPeriod is { } deadPeriod && !await IsErasingAsync(stream.Parts[0], stopping).ConfigureAwait(false))
        {
            await DeleteOldDeadLettersAsync(stream, deadPeriod, stopping).ConfigureAwait(false);
        }
    }

    private async Task TrimAsync(EventStream stream, StreamPart part, StoredRetention.Rules rules, CancellationToken stopping)
    {
        if (await IsErasingAsync(part, stopping).ConfigureAwait(false))
        {
            return;
        }

        // At the first start of a service, this can run before its groups exist.
        var required = ownGroups.Where(own => own.Stream == stream.Name).Select(own => own.Group);
        var trimmer = new StreamTrimmer(deployment) { RequiredGroups = [.. required, .. stream.RequiredGroups, .. rules.RequiredGroups] };
        var removed = await trimmer.TrimAsync(part.Key, rules.Period, stopping).ConfigureAwait(false);
        if (removed > 0)
        {
            logger.LogInformation(
                "Removed {Removed} entries of {Stream} that were handled and older than {RetentionPeriod}.",
                removed, part.Key, rules.Period);
        }

        var statuses = await monitor.SampleAsync(stream, part, stopping).ConfigureAwait(false);
        FindForgottenGroups(part, statuses, rules.Period);
    }

    // Trimming would make a running erasure start its copy of the stream again.
    private Task<bool> IsErasingAsync(StreamPart part, CancellationToken stopping)
    {
        var copy = StreamKeys.CopyOf(part.Key);
        return deployment.RunAsync(copy, database => database.KeyExistsAsync(copy), repeatable: true, stopping);
    }

    private void FindForgottenGroups(StreamPart part, IReadOnlyList<ConsumerGroupStatus> statuses, TimeSpan period)
    {
        var findings = statuses.Select(status => GroupFindings.OfRetention(status, period)).OfType<Finding>().ToList();
        foreach (var finding in findings.ExceptBy(Findings.Select(known => known.Key), finding => finding.Key))
        {
            logger.LogWarning("{Problem}", finding.ToString());
        }

        _findings[part] = findings;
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

    /// <summary>Logs a failure, so that it does not keep other streams or shards from being maintained.</summary>
    private async Task TryAsync(Func<Task> workAsync, string stream, CancellationToken stopping)
    {
        try
        {
            await workAsync().ConfigureAwait(false);
        }
        catch (Exception e) when (!stopping.IsCancellationRequested)
        {
            Log(e, stream);
        }
    }

    private void Log(Exception failure, string stream)
    {
        // The connection already logs that Redis is unavailable.
        var level = RedisFailure.IsOutage(failure) ? LogLevel.Debug : LogLevel.Warning;
        logger.Log(level, "Maintenance of {Stream} failed and will be retried: {Reason}", stream, failure.Message);
    }
}
