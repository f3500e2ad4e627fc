using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Compares the consumer groups of this instance with those of other services, and of earlier releases.</summary>
internal sealed class GroupWatcher : BackgroundService
{
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(10);

    private readonly IGroupDirectory _directory;
    private readonly RegionRole _region;
    private readonly TimeProvider _clock;
    private readonly ILogger _logger;
    private readonly StrandedGroups _stranded;
    private readonly TaskCompletionSource _firstCheck = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile Finding[] _clashes = [];
    private bool _hasLoggedDenial;

    public GroupWatcher(
        string service,
        string program,
        IReadOnlyList<HandlerRegistration> handlers,
        IReadOnlyDictionary<string, Type> leaders,
        IReadOnlySet<string> shared,
        EventTypes events,
        IGroupDirectory directory,
        GroupSampler sampleAsync,
        RegionRole region,
        TimeProvider clock,
        ILogger<GroupWatcher> logger)
    {
        var ofHandlers = handlers
            .GroupBy(handler => new ConsumerGroupRegistration(events.Of(handler.Event).Stream.Name, handler.Group))
            .Select(group => new ServiceGroup(service, group.Key, ClassesOf(group)));
        var ofLeaders = leaders.Select(
            leader => new ServiceGroup(service, new(ServiceGroup.Leaders, leader.Key), [ClassName.Of(leader.Value)]));
        var groups = ofHandlers.Concat(ofLeaders);
        OwnGroups = [.. groups.Select(own => own with { Program = program, IsShared = shared.Contains(own.Group.Group) })];
        var remembered = handlers
            .Where(handler => handler.ReportsStrandedWork)
            .Select(handler => new KnownGroup(StreamReport.Of(events.Of(handler.Event).Stream), handler.Group));

        _directory = directory;
        _region = region;
        _clock = clock;
        _logger = logger;
        _stranded = new StrandedGroups(service, [.. remembered], directory, events, sampleAsync, clock, logger);
    }

    public IReadOnlyList<ServiceGroup> OwnGroups { get; set; }

    /// <summary>Gets the findings that degrade the health.</summary>
    public IEnumerable<Finding> Findings => _clashes.Concat(_stranded.Findings).OrderBy(finding => finding.Key, StringComparer.Ordinal);

    /// <summary>Gets a task that completes when the work of earlier releases is known, or this instance cannot find it.</summary>
    public Task FirstCheck => _firstCheck.Task;

    /// <inheritdoc cref="StrandedGroups.Former"/>
    public IEnumerable<KnownGroup> FormerGroups => _stranded.Former;

    /// <inheritdoc cref="StrandedGroups.Idle"/>
    public IEnumerable<KnownGroup> IdleGroups => _stranded.Idle;

    /// <inheritdoc cref="StrandedGroups.Unhandled"/>
    public IEnumerable<ConsumerGroupStatus> Unhandled => _stranded.Unhandled;

    /// <inheritdoc cref="StrandedGroups.Streams"/>
    public IEnumerable<StreamReport> StrandedStreams => _stranded.Streams;

    /// <summary>Updates <see cref="Findings"/>, and logs each new problem.</summary>
    public async Task CheckAsync(CancellationToken cancellationToken)
    {
        if (_region.IsStandby)
        {
            // A standby may have another release than the active region, and runs no group.
            _clashes = [];
            _stranded.Clear();
            _firstCheck.TrySetResult();
            return;
        }

        var active = await _directory.ListActiveAsync(cancellationToken).ConfigureAwait(false);
        UpdateClashes(active);
        await _stranded.UpdateAsync(active, cancellationToken).ConfigureAwait(false);
        _firstCheck.TrySetResult();
    }

    protected override Task ExecuteAsync(CancellationToken stoppingToken)
        => Loop.EveryAsync(s_interval, _clock, () => CheckAsync(stoppingToken), LogFailure, stoppingToken, startNow: true);

    private static string[] ClassesOf(IEnumerable<HandlerRegistration> handlers)
        => [.. handlers.Select(handler => handler.Class).OfType<Type>().Distinct().Select(ClassName.Of)];

    // The release check misses two services that start at the same time.
    private void UpdateClashes(ActiveGroups active)
    {
        var clashes = OwnGroups.SelectMany(own => own.FindClashes(active.Groups).Concat(own.FindCopies(active.Groups))).ToList();
        foreach (var clash in clashes.ExceptBy(_clashes.Select(known => known.Key), found => found.Key))
        {
            _logger.LogWarning("{Problem}", clash.ToString());
        }

        // After an outage, the other service may not have reported yet.
        _clashes = active.IsComplete ? [.. clashes] : [.. clashes.UnionBy(_clashes, clash => clash.Key)];
    }

    private void LogFailure(Exception failure)
    {
        if (!RedisFailure.IsOutage(failure))
        {
            _firstCheck.TrySetResult();
        }

        // The connection already logs an outage, but nothing else would reveal a missing permission.
        var isFirstDenial = PermissionDenied.Is(failure) && !_hasLoggedDenial;
        _hasLoggedDenial |= isFirstDenial;
        _logger.Log(
            isFirstDenial ? LogLevel.Warning : LogLevel.Debug,
            "Could not compare the consumer groups with those of other services and releases: {Reason}",
            failure.Message);
    }
}
