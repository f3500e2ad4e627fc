using AspireRedis.Coordination.Tests.Support.Sagas;
using Xunit.Sdk;

namespace AspireRedis.Coordination.Tests.Sagas;

/// <summary>Checks the rules against every short sequence of incidents, because random tests miss their rare combinations.</summary>
/// <remarks>
/// <para>
/// Each step is a call with or without an undo, or a wait, and can be a pivot. An incident is a new round at any step, a failure, a
/// lost reply, a crash, failing middleware, an early signal, a timeout, a cancellation, a pause, a repair or its loss, an interrupted
/// delivery, or a lost acknowledgement. It can happen between any two commits, and during any call.
/// </para>
/// <para>
/// Some tests add further incidents: a <c>GoTo</c> to any step, any result of <c>onFailure</c>, or a result that reaches only SQL. Some
/// add a second release, whose takeover is no incident. Either release can come first, so that includes each rollback.
/// </para>
/// </remarks>
public sealed class ExhaustiveRuleTests(ITestOutputHelper output)
{
    private static readonly string[] s_kinds = ["call", "call+undo", "wait", "call+pivot", "call+undo+pivot", "wait+pivot"];
    private static readonly string[] s_calls = ["call", "call+undo", "call+pivot", "call+undo+pivot"];
    private static readonly string[] s_loopKinds = [.. s_kinds, "call+undo+allRuns", "call+undo+onFailure", "call+pivot+onFailure"];

    // 180 sagas and 0.7 million sequences.
    [Fact]
    public void Loops_of_two_steps_keep_their_promises_after_two_incidents()
        => Check(WithAndWithoutOnEnd(s_loopKinds, maxSteps: 2), maxIncidents: 2, new(HasGoTo: true));

    // 516 sagas and 3.1 million sequences.
    [Fact]
    public void Sagas_of_three_steps_keep_their_promises_and_can_end_after_two_incidents()
        => Check(WithAndWithoutOnEnd(s_kinds, maxSteps: 3), maxIncidents: 2, new());

    // 20 sagas and 0.1 million sequences.
    [Fact]
    public void Steps_that_commit_in_SQL_keep_their_promises_after_two_incidents()
        => Check(WithOneRelease(s_calls, maxSteps: 2), maxIncidents: 2, new(HasGoTo: true, CommitsInSql: true));

    // 886 sagas and 0.5 million sequences.
    [Fact]
    public void Sagas_of_two_steps_survive_a_release_and_one_incident()
        => Check(WithTwoReleases(s_kinds, maxSteps: 2), maxIncidents: 1, new(HasGoTo: true, ReleaseChanges: 1));

    // 46 sagas and 7.5 million sequences.
    [Fact]
    public void Sagas_of_one_step_survive_a_rolling_update_and_two_incidents()
        => Check(WithTwoReleases(s_kinds, maxSteps: 1), maxIncidents: 2, new(HasGoTo: true, CommitsInSql: true, ReleaseChanges: 2));

    // 819 sagas and 6.2 million sequences.
    [Fact]
    [Trait("Speed", "Long")]
    public void Loops_of_three_steps_keep_their_promises_after_two_incidents()
        => Check(WithOneRelease(s_loopKinds, maxSteps: 3), maxIncidents: 2, new(HasGoTo: true));

    // 84 sagas and 12 million sequences.
    [Fact]
    [Trait("Speed", "Long")]
    public void Loops_of_two_steps_keep_their_promises_after_three_incidents()
        => Check(WithAndWithoutOnEnd(s_kinds, maxSteps: 2), maxIncidents: 3, new(HasGoTo: true));

    // 20 sagas and 6.3 million sequences.
    [Fact]
    [Trait("Speed", "Long")]
    public void Steps_that_commit_in_SQL_keep_their_promises_after_three_incidents()
        => Check(WithOneRelease(s_calls, maxSteps: 2), maxIncidents: 3, new(HasGoTo: true, CommitsInSql: true));

    // 886 sagas and 31 million sequences.
    [Fact]
    [Trait("Speed", "Long")]
    public void Sagas_of_two_steps_survive_a_release_and_two_incidents()
        => Check(WithTwoReleases(s_kinds, maxSteps: 2), maxIncidents: 2, new(HasGoTo: true, ReleaseChanges: 1));

    // 72 sagas and 689 million sequences.
    [Fact]
    [Trait("Speed", "Long")]
    public void Sagas_of_one_step_survive_a_rolling_update_and_three_incidents()
        => Check(WithTwoReleases(s_loopKinds, maxSteps: 1), maxIncidents: 3, new(CommitsInSql: true, ReleaseChanges: 2));

    private static IEnumerable<Variant> WithOneRelease(string[] kinds, int maxSteps)
        => ListSteps(kinds, maxSteps).Select(steps => new Variant([steps]));

    private static IEnumerable<Variant> WithAndWithoutOnEnd(string[] kinds, int maxSteps)
        => WithOneRelease(kinds, maxSteps).SelectMany(variant => (Variant[])[variant, variant with { HasOnEnd = true }]);

    private static IEnumerable<Variant> WithTwoReleases(string[] kinds, int maxSteps)
    {
        foreach (var first in ListSteps(kinds, maxSteps))
        {
            // A round needs a step.
            foreach (var second in ListReleases(first).Where(steps => steps.Any(step => !Has(step, "retired"))))
            {
                yield return new Variant([first, second]);
                yield return new Variant([second, first]);
            }
        }
    }

    /// <summary>Lists the declarations of sagas. A step is a text such as "A:call+undo".</summary>
    private static IEnumerable<string[]> ListSteps(string[] kinds, int maxSteps)
    {
        if (maxSteps == 0)
        {
            return [];
        }

        var beginnings = ListSteps(kinds, maxSteps - 1).Prepend([]);
        return beginnings.SelectMany(first => kinds.Select(kind => (string[])[.. first, $"{(char)('A' + first.Length)}:{kind}"]));
    }

    /// <summary>Lists the releases that add, retire, replace, remove or move a step, or turn it into a pivot.</summary>
    private static IEnumerable<string[]> ListReleases(string[] steps)
    {
        const string Added = "N:call+undo";
        yield return [.. steps, Added];
        foreach (var (index, step) in steps.Index())
        {
            var before = steps[..index];
            var after = steps[(index + 1)..];
            var replacement = char.ToLowerInvariant(step[0]) + step[1..];
            yield return [.. before, Added, step, .. after];
            yield return [.. before, $"{step}+retired", .. after];
            yield return [.. before, $"{step}+retired", replacement, .. after];
            yield return [.. before, .. after];
            if (index > 0)
            {
                yield return [step, .. before, .. after];
            }

            if (!Has(step, "pivot"))
            {
                yield return [.. before, $"{step}+pivot", .. after];
            }

            if (Has(step, "undo"))
            {
                yield return [.. before, $"{step[0]}:call+pivot", .. after];
            }
        }
    }

    private static bool Has(string step, string word) => step.Contains(word, StringComparison.Ordinal);

    private static SagaDefinition Define(string[] steps, bool hasOnEnd)
    {
        var definition = new SagaDefinition(typeof(Trip)) { OnEnd = hasOnEnd ? (_, _) => Task.CompletedTask : null };
        definition.Steps.AddRange(steps.Select(DefineStep));
        return definition;
    }

    // The simulation chooses the results, so it calls none of the functions.
    private static StepDefinition DefineStep(string text)
    {
        StepDefinition step = Has(text, "wait")
            ? new WaitDefinition(text[..1], typeof(Approved)) { OnSignal = null!, OnTimeout = null! }
            : new CallDefinition(text[..1], typeof(object), CallAsync: null!)
            {
                HasUndo = Has(text, "undo"),
                OnFailure = Has(text, "onFailure") ? (_, _) => new Next() : null,
            };
        step.Options.IsPivot = Has(text, "pivot");
        step.Options.IsRetired = Has(text, "retired");
        step.Options.UndoAllRuns = Has(text, "allRuns");
        return step;
    }

    private void Check(IEnumerable<Variant> variants, int maxIncidents, SimulationOptions options)
    {
        var sagas = 0;
        var sequences = 0L;
        foreach (var variant in variants)
        {
            var releases = Array.ConvertAll(variant.Releases, steps => Define(steps, variant.HasOnEnd));
            var declarations = variant.Releases.Select(steps => $"[{string.Join(", ", steps)}]");
            var search = new Search($"{string.Join(" then ", declarations)}, OnEnd: {variant.HasOnEnd}");
            sequences += search.CountSequences(new SimulatedSaga(releases, options), maxIncidents);
            sagas++;
        }

        output.WriteLine($"{sagas} sagas, {sequences:N0} sequences");
        Assert.NotEqual(0, sequences);
    }

    /// <summary>The steps of a saga in each of its releases.</summary>
    private sealed record Variant(string[][] Releases, bool HasOnEnd = false);

    /// <summary>Follows all sequences of one saga. Sequences that reach the same state share the rest of the search.</summary>
    private sealed class Search(string title)
    {
        private const int MaxMoves = 200;

        private readonly Dictionary<(string State, int Incidents), long> _sequences = [];
        private readonly Stack<string> _moves = [];

        public long CountSequences(SimulatedSaga saga, int incidents)
        {
            if (saga.HasEnded)
            {
                return 1;
            }

            var key = (saga.Describe(), incidents);
            if (_sequences.TryGetValue(key, out var count))
            {
                return count;
            }

            var moves = saga.ListMoves().Where(move => incidents > 0 || !move.IsIncident).ToList();
            if (saga.IsStuck)
            {
                Make(saga, new Move("an operator ends the saga", stuck => stuck.EndByOperator()));
            }

            if (moves.TrueForAll(move => move.IsIncident))
            {
                Make(saga, new Move("nothing happens", idle => Assert.True(idle.IsStuck, "The saga hangs, but is not stuck.")));
                count++;
            }

            if (saga.FindReleaseChange() is { } change)
            {
                moves.Add(change);
            }

            foreach (var move in moves)
            {
                var next = Make(saga, move);
                _moves.Push(move.Name);
                count += CountSequences(next, move.IsIncident ? incidents - 1 : incidents);
                _moves.Pop();
            }

            _sequences[key] = count;
            return count;
        }

        private SimulatedSaga Make(SimulatedSaga saga, Move move)
        {
            try
            {
                Assert.True(_moves.Count < MaxMoves, "The saga never ends.");
                return saga.After(move);
            }
            catch (XunitException e)
            {
                throw new XunitException($"{e.Message}\n{title}: {string.Join("; ", _moves.Reverse())}; {move.Name}");
            }
        }
    }
}
