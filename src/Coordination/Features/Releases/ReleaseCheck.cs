using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>One comparison of this release with Redis.</summary>
/// <param name="Subject">The text that names it in the log.</param>
/// <param name="RunAsync">Returns each difference, with its remedy.</param>
internal sealed record Comparison(string Subject, Func<CancellationToken, Task<IEnumerable<string>>> RunAsync);

/// <summary>The result of the release check.</summary>
/// <param name="Differences">The reasons why this instance cannot work.</param>
/// <param name="Risks">The reasons why the servers would lose its commits.</param>
/// <param name="Hold">The reason why it must not replace other instances yet; null if it may.</param>
internal sealed record ReleaseVerdict(List<string> Differences, List<string> Risks, string? Hold = null);

/// <summary>Compares the declarations of this instance with Redis.</summary>
/// <remarks>The comparison only reads, so that a refused release leaves nothing that admits it later, or refuses another one.</remarks>
internal sealed class ReleaseCheck(
    string service, ReleaseDeclaration release, RedisStore store, RedisDeployment deployment, ILogger<ReleaseCheck> logger)
{
    private readonly ServiceFacts _facts = new(service, release, deployment);
    private readonly RecordRules _records = new(release, store);

    public required GroupRules Groups { get; init; }

    public required ProjectionRules Projections { get; init; }

    public required ServerRules Servers { get; init; }

    /// <summary>Gets a value indicating whether the service cannot work without commits.</summary>
    public required bool DeclaresData { get; init; }

    /// <summary>Gets the events that an outbox may schedule. It cannot ask Redis who owns their timers, so the check does.</summary>
    public required IReadOnlyList<EventType> TimersOfOutbox { get; init; }

    public string Service => service;

    /// <summary>Gets the facts of this instance. They grow when it first writes a record type.</summary>
    public List<Fact> OwnFacts => [.. _records.Facts, .. Groups.Facts];

    /// <summary>Gets a value indicating whether a node of a cluster has replied. One unavailable shard must not stop a release.</summary>
    public bool KnowsShards => deployment.IsCluster && deployment.Primaries.Count > 0;

    /// <exception cref="CoordinationException">Redis is unavailable.</exception>
    public async Task<ReleaseVerdict> RunAsync(CancellationToken cancellationToken)
    {
        await deployment.WaitUntilStartedAsync(cancellationToken).ConfigureAwait(false);
        var facts = await TryAsync("the earlier releases", _facts.ReadAsync, cancellationToken).ConfigureAwait(false);
        Groups.AddFormerClasses(facts ?? []);

        // A refusal is harmless only while older instances serve. Without the facts, this start may be a restart too.
        var isNewBuild = facts is not null && !_facts.HasThisBuild(facts);
        var comparing = RunAllAsync(ListComparisons(facts ?? [], isNewBuild), cancellationToken);
        var examining = RunAllAsync(isNewBuild ? Servers.ListPrimaries() : [], cancellationToken);
        var holding = TryAsync("the builds of projections", Projections.FindHoldAsync, cancellationToken);
        await Task.WhenAll(comparing, examining, holding).ConfigureAwait(false);

        var differences = await comparing.ConfigureAwait(false);
        var risks = await examining.ConfigureAwait(false);
        return new ReleaseVerdict(differences, risks, await holding.ConfigureAwait(false));
    }

    /// <summary>Returns the current <see cref="ReleaseVerdict.Risks"/>. It skips no server.</summary>
    public async Task<List<string>> FindRisksAsync(CancellationToken cancellationToken)
    {
        var risks = await Task.WhenAll(Servers.ListPrimaries().Select(server => server.RunAsync(cancellationToken))).ConfigureAwait(false);
        return [.. risks.SelectMany(ofServer => ofServer)];
    }

    /// <summary>Stores what later releases must be compared with. Call it only after the instance has been admitted.</summary>
    /// <remarks>A build whose commits are refused does not count as admitted. Otherwise, a restart would let them pass.</remarks>
    public Task RememberAsync(List<Fact> own, CancellationToken cancellationToken)
        => _facts.UpdateAsync(own, addsBuild: deployment.Admission.CommitRefusal is null, cancellationToken);

    private List<Comparison> ListComparisons(List<Fact> facts, bool isNewBuild)
    {
        List<Comparison> comparisons = [.. Servers.ListRegion(), .. _records.List(facts, isNewBuild), .. Projections.List()];
        comparisons.AddRange(TimersOfOutbox.Select(PreviewTimers));
        if (isNewBuild)
        {
            comparisons.AddRange(Groups.List(facts));
            comparisons.AddRange(IndexRule.List(store, deployment));
        }

        return comparisons;
    }

    // This refuses no start, because a service may handle an event that it never schedules.
    private Comparison PreviewTimers(EventType type) => new($"the timers of '{type.Name}'", async token =>
    {
        await store.TimerOwners.PreviewAsync(type, token).ConfigureAwait(false);
        return [];
    });

    private async Task<List<string>> RunAllAsync(IEnumerable<Comparison> comparisons, CancellationToken cancellationToken)
    {
        var runs = comparisons.Select(comparison => TryAsync(comparison.Subject, comparison.RunAsync, cancellationToken));
        var results = await Task.WhenAll(runs).ConfigureAwait(false);
        return [.. results.SelectMany(differences => differences ?? [])];
    }

    /// <summary>Runs a step; null if it was skipped. A comparison that is impossible is no reason to refuse a release.</summary>
    private async Task<T?> TryAsync<T>(string subject, Func<CancellationToken, Task<T>> stepAsync, CancellationToken cancellationToken)
    {
        try
        {
            return await stepAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (Exception e) when (!cancellationToken.IsCancellationRequested && (KnowsShards || !RedisFailure.IsOutage(e)))
        {
            // A shared declaration may name a type that this service may not read.
            var isExpected = PermissionDenied.Is(e.GetBaseException());
            var level = isExpected ? LogLevel.Information : LogLevel.Warning;
            logger.Log(level, "The release check has skipped {Subject}: {Reason}", subject, e.Message);
            return default;
        }
    }
}
