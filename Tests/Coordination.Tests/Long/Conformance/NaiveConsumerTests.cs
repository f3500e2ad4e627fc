using AspireRedis.Harness;
using Xunit.Sdk;

namespace AspireRedis.Coordination.Tests.Long.Conformance;

public sealed class NaiveConsumerTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Theory]
    [InlineData(nameof(ConformanceCases.A_retry_loses_nothing_wherever_the_process_dies), Flaw.RequeuesInTwoSteps, "survives a crash")]
    [InlineData(nameof(ConformanceCases.A_slow_handler_does_not_block_the_entries_behind_it), Flaw.HandlesOneAtATime,
        "after the slow one")]
    [InlineData(nameof(ConformanceCases.A_subscription_survives_a_server_that_hangs_for_longer_than_the_timeouts), Flaw.EndsAtErrors,
        "after the server hangs")]
    [InlineData(nameof(ConformanceCases.A_subscription_goes_on_at_a_promoted_replica_that_lacks_the_group), Flaw.CreatesGroupOnce,
        "on the new primary")]
    public async Task A_case_passes_without_its_flaw_and_fails_with_it(string name, Flaw flaw, string message)
    {
        await RunAsync(name, Flaw.None, Eventually.DefaultBound);

        var failure = await Assert.ThrowsAnyAsync<XunitException>(() => RunAsync(name, flaw, TimeSpan.FromSeconds(10)));

        Assert.Contains(message, failure.Message, StringComparison.Ordinal);
    }

    private Task RunAsync(string name, Flaw flaw, TimeSpan bound)
        => (Task)typeof(ConformanceCases).GetMethod(name)!.Invoke(new NaiveCases(flaw, redis.ConnectionString, bound), null)!;

    // Private, so that the test runner does not find it.
    private sealed class NaiveCases(Flaw flaw, string connectionString, TimeSpan bound)
        : ConformanceCases(new NaiveConsumer(flaw).RunAsync, connectionString, bound);
}
