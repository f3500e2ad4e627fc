using System.Collections.Concurrent;
using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Compares the declarations of this instance with Redis.</summary>
/// <remarks>The comparison only reads, so that a refused release leaves nothing that admits it later, or refuses another one.</remarks>
internal sealed class ReleaseCheck(
    string service, ReleaseDeclaration release, ReleaseId id, RedisStore store, RedisDeployment deployment, ILogger<ReleaseCheck> logger)
{
    private readonly ServiceFacts _facts = new(service, release, id, deployment);
    private readonly RecordRules _records = new(store);
    private readonly FoldRule _folds = new(store, logger);
    private readonly ConcurrentQueue<Comparison> _skipped = new();
    private readonly ConcurrentQueue<SkippedStep> _skips = new();

    // The facts from before this instance has added its own, with which it would only compare itself.
    private List<Fact>? _earlier;
    private volatile bool _isComparing;

    public required GroupRules Groups { get; init; }

    public required ShapeRule Shapes { get; init; }

    public required JobRule Jobs { get; init; }

    public required ProjectionRules Projections { get; init; }

    public required ServerExaminer Servers { get; init; }

    /// <inheritdoc cref="ReleaseDeclaration.Comparisons"/>
    public required IReadOnlyList<Comparison> OfOtherPackages { get; init; }

    /// <summary>Gets a value indicating whether the service cannot work without commits.</summary>
    public required bool DeclaresData { get; init; }

    public string Service => service;

    /// <summary>Gets the facts of this instance. They grow when it first uses a class.</summary>
    public List<Fact> OwnFacts
        => [.. WrittenFacts, .. _facts.Declarations, .. _folds.Facts, .. Groups.Facts, .. Shapes.DeclaredFacts, .. Jobs.Facts];

    /// <summary>Gets a value indicating whether a comparison waits for the end of an outage.</summary>
    public bool HasPostponed => !_skipped.IsEmpty;

    /// <summary>Gets a value indicating whether Redis has answered the first request of a check that is still running.</summary>
    public bool IsComparing => _isComparing;

    private IEnumerable<Fact> WrittenFacts => _records.Facts.Select(_facts.WithDeclaration).Concat(Shapes.WrittenFacts);

    /// <summary>Gets a value indicating whether a node of a cluster has replied. One unavailable shard must not stop a release.</summary>
    public bool KnowsShards => deployment.IsCluster && deployment.Primaries.Count > 0;

    /// <exception cref="CoordinationException">Redis is unavailable.</exception>
    public async Task<ReleaseVerdict> RunAsync(CancellationToken cancellationToken)
    {
        await deployment.WaitUntilStartedAsync(cancellationToken).ConfigureAwait(false);
        _skipped.Clear();
        _skips.Clear();
        _earlier = null;
        var facts = await TryAsync("the earlier releases", ReadEarlierAsync, RepeatAllIfOutage, cancellationToken).ConfigureAwait(false);

        // A refusal is harmless only while older instances serve. Without the facts, this start may be a restart too.
        var isNewRelease = facts is not null && !_facts.HasThisRelease(facts);
        var comparing = RunAllAsync(ListComparisons(facts ?? [], isNewRelease), cancellationToken);
        var examining = ExamineServersAsync(cancellationToken);
        var holding = TryAsync("the builds of projections", Projections.FindHoldAsync, onSkip: null, cancellationToken);
        _isComparing = facts is not null;
        try
        {
            await Task.WhenAll(comparing, examining, holding).ConfigureAwait(false);
        }
        finally
        {
            _isComparing = false;
        }

        var differences = await comparing.ConfigureAwait(false);
        var findings = await examining.ConfigureAwait(false);
        differences.AddRange(Describe(findings, FindingSeverity.Failure));
        return new ReleaseVerdict(differences, Describe(findings, FindingSeverity.Warning), await holding.ConfigureAwait(false))
        {
            IsNewRelease = isNewRelease,
            DeclaresData = DeclaresData,
            Skips = [.. _skips],
        };
    }

    /// <summary>Repeats the comparisons that an outage has prevented, and returns their differences.</summary>
    public async Task<List<Finding>> RepeatSkippedAsync(CancellationToken cancellationToken)
    {
        List<Finding> differences = [];
        for (var left = _skipped.Count; left > 0 && _skipped.TryDequeue(out var comparison); left--)
        {
            try
            {
                if (await comparison.ExamineAsync(cancellationToken).ConfigureAwait(false) is { } difference)
                {
                    differences.Add(difference);
                }
            }
            catch (Exception e) when (comparison.IsOutage(e) || IsLackOfMemory(e))
            {
                _skipped.Enqueue(comparison);
            }
            catch (Exception e) when (!cancellationToken.IsCancellationRequested)
            {
                LogSkip(comparison.Subject, e);
            }
        }

        return differences;
    }

    /// <summary>Returns the current <see cref="ReleaseVerdict.Risks"/>. It skips no server.</summary>
    public async Task<List<string>> FindRisksAsync(CancellationToken cancellationToken)
    {
        var runs = deployment.Primaries.Select(primary => Servers.ExamineAsync(primary, cancellationToken));
        var findings = await Task.WhenAll(runs).ConfigureAwait(false);
        return Describe(findings.SelectMany(ofServer => ofServer), FindingSeverity.Warning);
    }

    /// <summary>Stores what later releases must be compared with. Call it only after the instance has been admitted.</summary>
    /// <param name="own">The <see cref="OwnFacts"/>.</param>
    /// <param name="hasPassed">
    /// false to store only what the instance has written. The next instance of this release then repeats the comparisons.
    /// </param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    public async Task RememberAsync(List<Fact> own, bool hasPassed, CancellationToken cancellationToken)
    {
        await ReadEarlierAsync(cancellationToken).ConfigureAwait(false);
        if (!hasPassed)
        {
            await _facts.AddAsync(WrittenFacts, cancellationToken).ConfigureAwait(false);
            return;
        }

        // A release whose commits are refused does not count as admitted. Otherwise, a restart would let them pass.
        await _facts.UpdateAsync(own, addsRelease: deployment.Admission.CommitRefusal is null, cancellationToken).ConfigureAwait(false);
    }

    private static bool IsLackOfMemory(Exception failure) => failure.GetBaseException() is OutOfMemoryException;

    private static List<string> Describe(IEnumerable<Finding> findings, FindingSeverity severity)
        => [.. findings.Where(finding => finding.Severity == severity).Select(finding => finding.ToString())];

    // A skipped server needs no repetition, because the health check 'redis-server' applies the same rules.
    private async Task<List<Finding>> ExamineServersAsync(CancellationToken cancellationToken)
    {
        var runs = deployment.Primaries.Select(primary => TryAsync(
            $"the server {primary.Address}", token => Servers.ExamineAsync(primary, token), onSkip: null, cancellationToken));
        var findings = await Task.WhenAll(runs).ConfigureAwait(false);
        return [.. findings.SelectMany(ofServer => ofServer ?? [])];
    }

    private async Task<List<Fact>> ReadEarlierAsync(CancellationToken cancellationToken)
    {
        if (_earlier is null)
        {
            var facts = await _facts.ReadAsync(cancellationToken).ConfigureAwait(false);
            if (Interlocked.CompareExchange(ref _earlier, facts, null) is null)
            {
                Groups.AddFormerClasses(facts);
            }
        }

        return _earlier;
    }

    private void RepeatAllIfOutage(Exception failure)
    {
        if (RedisFailure.IsOutage(failure))
        {
            _skipped.Enqueue(new Comparison("the earlier releases", QueueAllAsync));
        }
    }

    private async Task<IEnumerable<string>> QueueAllAsync(CancellationToken cancellationToken)
    {
        var facts = await ReadEarlierAsync(cancellationToken).ConfigureAwait(false);
        ListComparisons(facts, isNewRelease: !_facts.HasThisRelease(facts)).ForEach(_skipped.Enqueue);
        return [];
    }

    private List<Comparison> ListComparisons(List<Fact> facts, bool isNewRelease)
    {
        var written = facts.Where(fact => fact.Kind == Fact.Record).Select(fact => fact.Name);
        var shaped = facts.Select(ShapeFact.From).OfType<ShapeFact>().Where(fact => fact.Name.Kind == StoredKind.Record);
        var known = store.Records.All.Select(type => type.Name);
        var scan = new SampleScan(deployment, [.. written, .. shaped.Select(fact => fact.Name.Name), .. known]);
        var removals = new Removals(release.Removed, facts, OwnFacts);
        var context = new ReleaseContext(_facts.WithoutOtherRoles(facts), isNewRelease, removals, new RecordSample(store, scan, logger));
        List<Comparison> comparisons = [.. new RegionRule(deployment).List(), .. _records.List(context), .. Projections.List(context)];
        if (isNewRelease)
        {
            comparisons.AddRange(Groups.List(facts));
            comparisons.AddRange(Shapes.List(context));
            comparisons.AddRange(Jobs.List(context));
            comparisons.AddRange(IndexRule.List(store, deployment, context.Sample));
            comparisons.AddRange(_folds.List(context));
            comparisons.AddRange(OfOtherPackages);
        }

        return comparisons;
    }

    private async Task<List<string>> RunAllAsync(IEnumerable<Comparison> comparisons, CancellationToken cancellationToken)
    {
        var runs = comparisons.Select(comparison => TryRunAsync(comparison, cancellationToken));
        var results = await Task.WhenAll(runs).ConfigureAwait(false);
        return [.. results.SelectMany(differences => differences ?? [])];
    }

    private Task<IEnumerable<string>?> TryRunAsync(Comparison comparison, CancellationToken cancellationToken)
    {
        return TryAsync(comparison.Subject, comparison.RunAsync, RepeatIfOutage, cancellationToken);

        void RepeatIfOutage(Exception failure)
        {
            if (comparison.IsOutage(failure))
            {
                _skipped.Enqueue(comparison);
            }
        }
    }

    /// <summary>Runs a step; null if it was skipped. A comparison that is impossible is no reason to refuse a release.</summary>
    private async Task<T?> TryAsync<T>(
        string subject, Func<CancellationToken, Task<T>> stepAsync, Action<Exception>? onSkip, CancellationToken cancellationToken)
    {
        try
        {
            return await stepAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (Exception e) when (!cancellationToken.IsCancellationRequested && MaySkipFor(e))
        {
            LogSkip(subject, e);
            onSkip?.Invoke(e);
            return default;
        }
    }

    // If all of Redis is unavailable, the whole check waits for it.
    private bool MaySkipFor(Exception failure) => !IsLackOfMemory(failure) && (KnowsShards || !RedisFailure.IsOutage(failure));

    private void LogSkip(string subject, Exception failure)
    {
        // A shared declaration may name a type that this service may not read.
        var isExpected = PermissionDenied.Is(failure.GetBaseException());
        _skips.Enqueue(new SkippedStep(subject, failure.Message, isExpected));
        var level = isExpected ? LogLevel.Information : LogLevel.Warning;
        logger.Log(level, "The release check has skipped {Subject}: {Reason}", subject, failure.Message);
    }
}
