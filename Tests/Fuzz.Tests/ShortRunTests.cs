using System.Globalization;
using AspireRedis.Fuzzing.Running;
using AspireRedis.Harness;

namespace AspireRedis.Fuzzing;

/// <summary>Fuzzes all targets like <c>eng/fuzz</c>, but only for about a minute in total.</summary>
[Trait("Speed", "Long")]
public sealed class ShortRunTests(ITestOutputHelper output)
{
    // A fixed seed gives almost the same inputs in each run. With a random seed, an old bug that is found by chance could make the tests
    // fail for an unrelated change.
    private const int Seed = 1;

    // The rest of the minute is needed to start the targets.
    private static readonly TimeSpan s_duration = TimeSpan.FromSeconds(40);

    [ProgramFact(RequiredProgram.Fuzzer)]
    public async Task One_minute_of_fuzzing_finds_no_failure()
    {
        using var afl = Afl.Prepare();
        var results = new List<FuzzResult>();
        foreach (var target in FuzzTargets.Instrumented)
        {
            results.Add(await afl.RunAsync(target, s_duration / FuzzTargets.Instrumented.Count, Seed));
            output.WriteLine(results[^1].ToString());
        }
        Assert.All(results, r => Assert.True(r.Findings.Count == 0, r.ToString()));
        // Without this check, the test would pass even if a target never started.
        Assert.All(results, r => Assert.True(r.Executions > 0, string.Create(CultureInfo.InvariantCulture, $"{r.Target} did not parse any input")));
    }
}
