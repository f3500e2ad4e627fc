using AspireRedis.Harness;
using Xunit.Sdk;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

[Trait("Speed", "Long")]
public sealed class NaiveConsumerTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Theory]
    [InlineData(nameof(ConformanceCases.Retry_loses_no_event_whenever_the_process_crashes), Flaw.RequeuesInTwoSteps, "survives a crash")]
    [InlineData(nameof(ConformanceCases.Slow_handler_does_not_block_the_entries_behind_it), Flaw.HandlesOneAtATime,
        "after the slow one")]
    [InlineData(nameof(ConformanceCases.Subscription_survives_a_server_that_hangs_longer_than_the_timeouts), Flaw.EndsAtErrors,
        "after the server hangs")]
    [InlineData(nameof(ConformanceCases.Subscription_continues_on_a_promoted_replica_that_lacks_the_consumer_group), Flaw.CreatesGroupOnce,
        "on the new primary")]
    public async Task Conformance_case_fails_only_when_its_bug_is_injected(string name, Flaw flaw, string message)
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
