using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Testing.Tests;

[Trait("Speed", "Fast")]
public sealed class MemoryConformanceTests : ConformanceCases
{
    private readonly InMemoryRedis _redis = new(new FakeTimeProvider());

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);

    // The assertions get only one attempt, so every case also tests the wait.
    protected override async Task SoonAsync(Func<Task> assertions)
    {
        await _redis.AdvanceAsync(TimeSpan.FromSeconds(10));
        await assertions();
    }

    // The fake clock stands still while handlers run, so all retries become due together.
    protected override Task WaitForRetriesAsync(TimeSpan delay, CancellationToken cancellationToken) => Task.CompletedTask;

    protected override Task LoseLeaseAsync(string resource, TimeSpan ttl)
    {
        _redis.LoseLeases(resource);
        return Task.CompletedTask;
    }
}
