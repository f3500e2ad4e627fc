using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Runs the <see cref="ReleaseCheck"/> before all other hosted services start, and admits or refuses the instance.</summary>
/// <remarks>It uses the real clock, so that a test of an application need not advance its own.</remarks>
internal sealed class ReleaseGate(
    ReleaseCheck check,
    RedisDeployment deployment,
    ConnectionMonitor connection,
    IHostApplicationLifetime? host,
    ILogger<ReleaseCheck> logger) : BackgroundService, IHostedLifecycleService
{
    private static readonly TimeSpan s_retryInterval = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan s_pollInterval = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_risksInterval = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_rememberInterval = TimeSpan.FromSeconds(10);

    private readonly TaskCompletionSource _admitted = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly SemaphoreSlim _remembering = new(1);
    private volatile Finding? _hold;
    private volatile Finding[] _lateDifferences = [];
    private volatile bool _hasPassed;
    private bool _hasBegun;
    private (int Count, bool HasPassed) _remembered = (-1, false);
    private Deadline _nextRemembering = new(TimeProvider.System, TimeSpan.Zero);

    /// <summary>Gets the finding about an instance that has not been admitted yet.</summary>
    public static Finding NotPassed { get; } = new(FindingSeverity.Warning, "Release", "not-admitted", "The release check has not passed.");

    /// <inheritdoc cref="ReleaseDeclaration.IsTool"/>
    public required bool IsTool { get; init; }

    /// <summary>Gets a value indicating whether a difference is logged, instead of failing the start.</summary>
    public required bool OnlyWarns { get; init; }

    /// <summary>Gets the name of the connection.</summary>
    public required string ConnectionName { get; init; }

    /// <summary>Gets the function that receives the verdict and ends the process; null unless the host runs only the check.</summary>
    public required Action<ReleasePreview>? ExitWith { get; init; }

    /// <summary>Gets the function that returns the gates of all deployments, in the order of their start.</summary>
    public required Func<IEnumerable<ReleaseGate>> ListGates { get; init; }

    /// <summary>Gets the reason why this instance must not replace others yet; null if it may. It then stays null.</summary>
    public Finding? Hold => _hold;

    /// <summary>Gets the differences that were found after the admission, because an outage had delayed their comparisons.</summary>
    public IReadOnlyList<Finding> LateDifferences => _lateDifferences;

    /// <exception cref="ReleaseRefusedException">The release cannot work with Redis.</exception>
    public async Task StartingAsync(CancellationToken cancellationToken)
    {
        _hasBegun = true;
        if (!IsTool)
        {
            deployment.Admission.HoldUntil(_admitted.Task, isProgressing: () => check.IsComparing);
        }

        if (ExitWith is { } exit)
        {
            await PreviewAllAsync(exit, cancellationToken).ConfigureAwait(false);
        }

        await connection.StartAsync(cancellationToken).ConfigureAwait(false);
        if (!IsTool && (check.KnowsShards || !deployment.IsDisconnected))
        {
            await TryAdmitAsync(cancellationToken).ConfigureAwait(false);
        }
    }

    public override async Task StartAsync(CancellationToken cancellationToken)
    {
        // A host without lifecycle events calls only this method.
        if (!_hasBegun)
        {
            await StartingAsync(cancellationToken).ConfigureAwait(false);
        }

        if (!IsTool)
        {
            await TryRememberSoonAsync().ConfigureAwait(false);
            await base.StartAsync(CancellationToken.None).ConfigureAwait(false);
        }
    }

    public Task StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StoppingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    // The other services can write until they have stopped.
    public override Task StopAsync(CancellationToken cancellationToken) => connection.StopAsync(cancellationToken);

    public async Task StoppedAsync(CancellationToken cancellationToken)
    {
        await base.StopAsync(cancellationToken).ConfigureAwait(false);

        // A short-lived instance must also remember what it has written.
        if (_remembered != (check.OwnFacts.Count, _hasPassed))
        {
            await TryRememberSoonAsync().ConfigureAwait(false);
        }
    }

    /// <summary>Remembers the facts without delaying the start, a commit or the shutdown for long during an outage.</summary>
    public async Task TryRememberSoonAsync()
    {
        using var timeout = new CancellationTokenSource(s_pollInterval);
        await RememberAsync(timeout.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        try
        {
            await AdmitWhenConnectedAsync(stoppingToken).ConfigureAwait(false);
        }
        catch (ReleaseRefusedException refusal)
        {
            logger.LogCritical(refusal, "The host stops, because the release check has failed.");
            Environment.ExitCode = 1;
            host?.StopApplication();
            return;
        }

        await Task.WhenAll(
            RepeatAsync(UpdateHoldAsync, s_pollInterval),
            RepeatAsync(RememberAsync, s_pollInterval),
            RepeatAsync(RepeatSkippedAsync, s_pollInterval),
            RepeatAsync(UpdateRisksAsync, s_risksInterval)).ConfigureAwait(false);

        Task RepeatAsync(Func<CancellationToken, Task> stepAsync, TimeSpan interval)
            => Loop.EveryAsync(interval, TimeProvider.System, () => stepAsync(stoppingToken), LogFailure, stoppingToken);
    }

    /// <summary>Checks each deployment without admitting the instance, and ends the process.</summary>
    private async Task PreviewAllAsync(Action<ReleasePreview> exit, CancellationToken cancellationToken)
    {
        var gates = ListGates().Where(gate => gate.ExitWith is not null).ToList();
        if (gates.IndexOf(this) > 0)
        {
            // The host starts its services concurrently, and the first gate ends the process.
            await Task.Delay(Timeout.InfiniteTimeSpan, cancellationToken).ConfigureAwait(false);
        }

        var previews = await Task.WhenAll(gates.Union([this]).Select(gate => gate.PreviewAsync(cancellationToken))).ConfigureAwait(false);
        exit(ReleasePreview.Combine([.. previews]));
    }

    private async Task<ReleasePreview> PreviewAsync(CancellationToken cancellationToken)
    {
        var subject = $"This release of {check.Service} on '{ConnectionName}'";
        try
        {
            await connection.StartAsync(cancellationToken).ConfigureAwait(false);
            if (await TryCheckAsync(cancellationToken).ConfigureAwait(false) is not { } verdict)
            {
                return ReleasePreview.OfFailure(subject, new RedisUnavailableException(deployment.Admission.Outage!));
            }

            return deployment.IsStandby ? ReleasePreview.OfStandby(subject) : ReleasePreview.Of(subject, verdict);
        }
        catch (Exception e)
        {
            // An unhandled exception would end the process with another exit code than 1.
            return ReleasePreview.OfFailure(subject, e);
        }
    }

    private async Task AdmitWhenConnectedAsync(CancellationToken stopping)
    {
        while (!_admitted.Task.IsCompleted && !stopping.IsCancellationRequested)
        {
            await TryAdmitAsync(stopping).ConfigureAwait(false);
            await _admitted.Task.WaitAsync(s_retryInterval, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Admits the instance, unless Redis is unavailable or the host stops.</summary>
    /// <exception cref="ReleaseRefusedException">The release cannot work with Redis.</exception>
    private async Task TryAdmitAsync(CancellationToken cancellationToken)
    {
        if (await TryCheckAsync(cancellationToken).ConfigureAwait(false) is not { } verdict)
        {
            return;
        }

        if (OnlyWarns)
        {
            verdict.Problems.ForEach(Warn);
        }
        else if (verdict.IsRefusal)
        {
            RefusalExit.Install();
            throw new ReleaseRefusedException(check.Service, verdict.Problems);
        }
        else
        {
            verdict.Risks.ForEach(risk => logger.LogWarning("{Problem}", risk));
            RefuseCommitsFor(verdict.RefusesCommits ? verdict.Risks : []);
        }

        _hold = verdict.Hold;
        _hasPassed = !check.HasPostponed;
        _admitted.SetResult();
    }

    private async Task<ReleaseVerdict?> TryCheckAsync(CancellationToken cancellationToken)
    {
        Admission.ExemptCaller();
        try
        {
            if (deployment.Guard is { } guard)
            {
                // This asks the servers for the role of the region.
                await guard.EnterAsync(cancellationToken).ConfigureAwait(false);
            }

            if (!deployment.IsStandby)
            {
                return await check.RunAsync(cancellationToken).ConfigureAwait(false);
            }
        }
        catch (Exception e) when (RedisFailure.IsOutage(e) || cancellationToken.IsCancellationRequested)
        {
            // The connection already logs that Redis is unavailable.
            deployment.Admission.Outage = e.InnerException ?? e;
        }

        // If a standby waited for its promotion, the check could stop the last working region.
        return deployment.IsStandby ? new ReleaseVerdict([], []) : null;
    }

    private void RefuseCommitsFor(List<string> risks)
        => deployment.Admission.CommitRefusal = risks is [] ? null : () => new ReleaseRefusedException(check.Service, risks);

    private async Task UpdateRisksAsync(CancellationToken cancellationToken)
    {
        if (deployment.Admission.CommitRefusal is not null)
        {
            RefuseCommitsFor(await check.FindRisksAsync(cancellationToken).ConfigureAwait(false));
        }
    }

    // The instance already serves, and the earlier release may have stopped. So a difference must not stop the host.
    private async Task RepeatSkippedAsync(CancellationToken cancellationToken)
    {
        var differences = await check.RepeatSkippedAsync(cancellationToken).ConfigureAwait(false);
        foreach (var difference in differences.ExceptBy(_lateDifferences.Select(known => known.Key), found => found.Key))
        {
            if (OnlyWarns)
            {
                Warn(difference.ToString());
                continue;
            }

            logger.LogError(
                "The release check would have refused this release, but an outage delayed it. {Problem}", difference.ToString());
            _lateDifferences = [.. _lateDifferences, difference];
        }

        _hasPassed = !check.HasPostponed && _lateDifferences is [];
    }

    private void Warn(string problem) => logger.LogWarning("The release check only warns. {Problem}", problem);

    private async Task UpdateHoldAsync(CancellationToken cancellationToken)
    {
        if (_hold is not null)
        {
            _hold = await check.Projections.FindHoldAsync(cancellationToken).ConfigureAwait(false);
        }
    }

    private async Task RememberAsync(CancellationToken cancellationToken)
    {
        if (!_admitted.Task.IsCompleted || deployment.IsStandby)
        {
            return;
        }

        await _remembering.WaitAsync(cancellationToken).ConfigureAwait(false);
        try
        {
            await RememberIfDueAsync(cancellationToken).ConfigureAwait(false);
        }
        finally
        {
            _remembering.Release();
        }
    }

    /// <summary>Stores new facts at once. It repeats the others, because a failover can lose them.</summary>
    private async Task RememberIfDueAsync(CancellationToken cancellationToken)
    {
        var hasPassed = _hasPassed;
        var facts = check.OwnFacts;
        if (_remembered == (facts.Count, hasPassed) && !_nextRemembering.HasPassed)
        {
            return;
        }

        await check.RememberAsync(facts, hasPassed, cancellationToken).ConfigureAwait(false);
        _remembered = (facts.Count, hasPassed);
        _nextRemembering = new Deadline(TimeProvider.System, s_rememberInterval);
    }

    private void LogFailure(Exception failure) => logger.LogDebug(failure, "A step of the release check failed and will be retried.");
}
