using AspireRedis.Testing;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

public sealed class MemoryOnceTests : OnceCases
{
    private readonly InMemoryRedis _redis = new(new FakeTimeProvider()) { RunTransactionsTwice = false };

    [Fact]
    public async Task Model_test_detects_event_deduplication_that_is_not_atomic_with_the_commit()
        => Assert.Contains(await RunEventsAsync(hasPlantedFault: true), IsAppliedTwice);

    [Fact]
    public async Task Model_test_detects_request_deduplication_that_is_not_atomic_with_the_commit()
        => Assert.Contains(await RunRequestsAsync(hasPlantedFault: true), IsAppliedTwice);

    [Fact]
    public async Task Model_test_detects_job_deduplication_that_is_not_atomic_with_the_commit()
        => Assert.Contains(await RunJobsAsync(hasPlantedFault: true), IsAppliedTwice);

    protected override void Connect(WebApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);

    protected override Task LetTimePassAsync() => _redis.AdvancePastBrokenRulesAsync(TimeSpan.FromSeconds(1));

    private static bool IsAppliedTwice(string violation) => violation.Contains(Model.AppliedTwice, StringComparison.Ordinal);
}
