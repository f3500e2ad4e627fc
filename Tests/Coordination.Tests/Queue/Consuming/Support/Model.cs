namespace AspireRedis.Coordination.Tests.Support;

/// <summary>The rule "once": compares what the calls of a scenario have reported with the effects that are stored.</summary>
internal static class Model
{
    public const string Refused = "refused";
    public const string AppliedTwice = "was applied more than once";

    public static IEnumerable<string> FindViolations(Scenario scenario, IReadOnlyList<int> effects)
    {
        var calls = scenario.Calls.ToList();
        var applied = effects.Select(number => calls.Single(call => call.Number == number)).ToList();
        foreach (var same in applied.GroupBy(call => call.Kind == CallKind.Repeatable ? $"{call.Number}" : $"{call.Kind}"))
        {
            if (same.Count() > 1)
            {
                yield return $"'{same.Key}' {AppliedTwice}";
            }
        }
        foreach (var call in calls)
        {
            if (FindFault(scenario, call, applied) is { } fault)
            {
                yield return $"Call {call.Number} {fault}";
            }
        }
        if (calls.Count(call => call is { Kind: CallKind.Commit, IsApplied: true }) > 1)
        {
            yield return $"The final commit {AppliedTwice}";
        }
        if (!MayHaveEnded(scenario, applied))
        {
            yield return "The work has ended, although each attempt or its final commit has failed";
        }
        if (scenario.Responses.Distinct().Count() > 1)
        {
            yield return $"The client got different responses: {string.Join(", ", scenario.Responses)}";
        }
        if (scenario.Responses.TryPeek(out var response))
        {
            var reported = calls.Find(call => call is { Kind: CallKind.Commit, HasChanges: true } && response == $"{call.Number}");
            if (reported != applied.Find(call => call.Kind == CallKind.Commit))
            {
                yield return $"The response '{response}' is not that of the final commit that was applied";
            }
        }
    }

    private static string? FindFault(Scenario scenario, Call call, List<Call> applied)
    {
        var hasEffect = applied.Contains(call);
        if (call.Kind == CallKind.Undeclared)
        {
            return hasEffect || call.Failure is null ? "was neither final nor repeatable, but was accepted" : null;
        }
        if (hasEffect && call.Kind == CallKind.Commit && call.Partition != scenario.Partition)
        {
            return "has committed outside the declared partition";
        }
        if (call.Failure == nameof(RedisOutcomeUnknownException))
        {
            return null;
        }
        if (call.Failure is not null)
        {
            return hasEffect || !MayThrow(scenario, call) ? $"threw without a reason, or despite its effect: {call.Failure}" : null;
        }
        if (call.IsApplied == true && call.HasChanges && !hasEffect)
        {
            return "was reported as applied, but has no effect";
        }
        if (call.IsApplied == false && (hasEffect || !OthersBefore(scenario, call).Any(other => MayHaveCommitted(other, applied))))
        {
            return "was reported as skipped, but has an effect, or nothing came before it";
        }
        return null;
    }

    private static bool MayThrow(Scenario scenario, Call call) => call.Kind == CallKind.Commit && call.Failure switch
    {
        nameof(CrashException) => true,
        nameof(OperationCanceledException) => call.Attempt == scenario.StalledAttempt,
        nameof(PartitionException) => call.Partition != scenario.Partition,
        nameof(InvalidOperationException)
            => OthersBefore(scenario, call).Any(other => other.Attempt == call.Attempt && other.Kind == CallKind.Commit),
        _ => false,
    };

    private static IEnumerable<Call> OthersBefore(Scenario scenario, Call call)
        => scenario.Calls.Where(other => other != call && other.Number < call.EndedAt);

    private static bool MayHaveCommitted(Call call, List<Call> applied)
    {
        var mayBeEmptyCommit = call is { HasChanges: false, Failure: null or nameof(RedisOutcomeUnknownException) };
        return call.Kind == CallKind.Commit && (mayBeEmptyCommit || applied.Contains(call));
    }

    /// <summary>Returns true after a final commit, a refusal, or an attempt that has returned without trying to commit.</summary>
    private static bool MayHaveEnded(Scenario scenario, List<Call> applied)
    {
        var committing = scenario.Calls.Where(call => call.Kind == CallKind.Commit).Select(call => call.Attempt);
        return scenario.Calls.Any(call => MayHaveCommitted(call, applied))
            || scenario.Responses.Any(response => response.StartsWith(Refused, StringComparison.Ordinal))
            || scenario.Returns.Except(committing).Any();
    }
}
