using AspireRedis.Chaos.LockHistory.Checking;
using AspireRedis.Chaos.LockHistory.Faults;
using AspireRedis.Chaos.LockHistory.Running;
using AspireRedis.Harness;
using AspireRedis.Puppet.Contending.Locks;

namespace AspireRedis.Chaos.Tests.LockHistory;

/// <summary>
/// Checks that the test harness detects deliberately broken locks. It runs them with the same processes and faults as the correct locks.
/// <c>CheckerTests</c> proves the same for fixed histories.
/// </summary>
[Collection(WholeMachineCollection.Name)]
[Trait("Speed", "Long")]
public sealed class BrokenLockTests(ITestOutputHelper output)
{
    // The faults are random, so up to 40% of the rounds do not reveal a broken lock. Fifteen such rounds in a row happen about once in a
    // million runs.
    private const int MaxRounds = 15;

    private static readonly TimeSpan s_time = TimeSpan.FromSeconds(8);

    [Fact]
    public Task Checker_catches_a_lock_whose_release_does_not_compare_the_token()
        => IsFoundAsync(LockKind.PollingReleaseWithoutComparing, Rule.Exclusion);

    [Fact]
    public Task Checker_catches_a_guarded_write_without_the_fencing_check()
        => IsFoundAsync(LockKind.LeaseWithoutFencing, Rule.Fencing);

    [Fact]
    public Task Checker_catches_scripts_that_ignore_the_lease()
        => IsFoundAsync(LockKind.LeaseIgnoredByScripts, Rule.Exclusion, Rule.Fairness);

    [Fact]
    public Task Checker_catches_a_holder_that_ignores_the_expiry_of_its_lease()
        => IsFoundAsync(LockKind.PollingBelievesForEver, Rule.Exclusion);

    [Fact]
    public async Task Checker_accepts_the_polling_lock_when_no_bug_is_injected()
    {
        using var directory = new TemporaryDirectory();
        var result = await Round.RunAsync(LockSystem.OnOneServer(LockKind.Polling), Random.Shared.Next(), s_time, directory.Path);
        Assert.Empty(result.Verdict.Violations.Select(v => v.What));
    }

    [Fact]
    public Task Checker_catches_fencing_errors_when_a_promoted_server_has_a_slow_clock()
        => IsFoundAsync(LockSystem.Memory, RedisFaultKind.ClockFarBehind, Rule.Tokens);

    [Fact]
    public Task Checker_catches_two_holders_at_level_Memory_when_the_primary_is_cut_off()
        => IsFoundAsync(LockSystem.Sentinel with { Lock = LockKind.MemoryLease }, RedisFaultKind.CutOffPrimary, Rule.Exclusion);

    [Fact]
    public Task Checker_catches_stalled_leases_when_dead_Sentinels_count_toward_the_majority()
        => IsFoundAsync(LockSystem.Durable, RedisFaultKind.ReplaceSentinelsWithoutReset, Rule.Liveness);

    // Repeats the round, because the checker detects the fault only if two holders with the same token have both written.
    private async Task IsFoundAsync(LockSystem system, RedisFaultKind fault, Rule rule)
    {
        for (var round = 1; ; round++)
        {
            using var directory = new TemporaryDirectory();
            var result = await Round.RunAsync(system with { Name = $"{fault}", Faults = [fault] }, Random.Shared.Next(), s_time,
                directory.Path);
            foreach (var violation in result.Verdict.Violations.Take(10))
            {
                output.WriteLine($"{violation.Rule}: {violation.What}");
            }
            if (result.Verdict.Violations.Any(v => v.Rule == rule))
            {
                return;
            }
            Assert.True(round < MaxRounds, $"The checker did not detect a violation of {rule} after {fault} in {MaxRounds} rounds.");
        }
    }

    // Repeats the round, because a suspended process reveals the fault only if it is suspended at the right moment.
    private async Task IsFoundAsync(LockKind kind, Rule rule, params Rule[] others)
    {
        for (var round = 1; ; round++)
        {
            using var directory = new TemporaryDirectory();
            var result = await Round.RunAsync(LockSystem.OnOneServer(kind), Random.Shared.Next(), s_time, directory.Path);
            if (result.Verdict.Violations.Count > 0)
            {
                foreach (var line in FailureReport.Lines(result))
                {
                    output.WriteLine(line);
                }
                Assert.Contains(result.Verdict.Violations, v => v.Rule == rule);
                // The lock has only one fault, so the checker must not report other kinds of violations.
                Assert.All(result.Verdict.Violations, v => Assert.True(v.Rule == rule || others.Contains(v.Rule), v.What));
                return;
            }
            Assert.True(round < MaxRounds, $"The checker did not detect a violation by {kind} in {round} rounds.");
        }
    }
}
