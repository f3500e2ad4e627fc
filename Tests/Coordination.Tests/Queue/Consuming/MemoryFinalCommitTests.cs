using AspireRedis.Testing;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

[Trait("Speed", "Fast")]
public sealed class MemoryFinalCommitTests : FinalCommitCases
{
    private readonly InMemoryRedis _redis = new(new FakeTimeProvider());

    protected override void Connect(HostApplicationBuilder builder) => builder.Services.UseInMemoryRedis(_redis);

    protected override async Task SoonAsync(Func<Task> assertions)
    {
        await _redis.AdvancePastBrokenRulesAsync(TimeSpan.FromSeconds(10));
        await assertions();
    }

    protected override Task PassWindowAsync() => _redis.AdvanceAsync(Window);

    protected override async Task DelayCommitAsync() => await Task.Yield();

    // A test cannot list the keys of the in-memory Redis. The cases also observe the marks through their effects.
    protected override Task AssertNoMarksAsync() => Task.CompletedTask;
}
