using AspireRedis.Coordination;

namespace AspireRedis.Testing.Tests.Support;

/// <summary>The rule "once": compares what the calls of a scenario have reported with the effects that are stored.</summary>
internal static class Model
{
    public const string AppliedTwice = "was applied more than once";

    public static IEnumerable<string> FindViolations(Scenario scenario, IReadOnlyList<int> effects)
    {
        var calls = scenario.Calls.ToList();
        var applied = effects.Select(number => calls.Single(call => call.Number == number)).ToList();
        foreach (var same in applied.GroupBy(call => call.Kind == CallKind.Repeatable ? $"{call.Number}" : call.Name))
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
            return hasEffect || call.Failure is null ? "was neither named nor repeatable, but was accepted" : null;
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
        if (call.IsApplied == false && (hasEffect || !MayBeSkipped(scenario, call, applied)))
        {
            return "was reported as skipped, but has an effect, or nothing came before it";
        }
        return null;
    }

    private static bool MayThrow(Scenario scenario, Call call)
    {
        var others = scenario.Calls.Where(other => other != call && other.Number < call.EndedAt);
        return call.Failure switch
        {
            nameof(CrashException) => true,
            nameof(InvalidOperationException) => call.Kind != CallKind.Repeatable
                && others.Any(other => other.Attempt == call.Attempt && Excludes(other, call)),
            _ => false,
        };
    }

    private static bool Excludes(Call other, Call call)
    {
        var failsCommit = call.Kind == CallKind.Commit && other is { Kind: CallKind.Named, Failure: not null };
        return failsCommit || other.Kind == CallKind.Commit || other.Name == call.Name;
    }

    /// <summary>Returns true if the same write, or the end of the event or request, can have come before the call.</summary>
    private static bool MayBeSkipped(Scenario scenario, Call call, List<Call> applied)
    {
        var earlier = scenario.Calls.Where(other => other != call && other.Number < call.EndedAt);
        return scenario.Returns.Any(time => time < call.EndedAt)
            || earlier.Any(other => other.Name == call.Name && applied.Contains(other))
            || earlier.Any(other => other.Kind == CallKind.Commit && (applied.Contains(other) || !other.HasChanges));
    }
}
