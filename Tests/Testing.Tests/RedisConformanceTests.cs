using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Testing.Tests;

public sealed class RedisConformanceTests(RedisFixture redis) : ConformanceCases, IClassFixture<RedisFixture>
{
    public override async ValueTask InitializeAsync() => await redis.FlushAsync();

    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;

    protected override Task SoonAsync(Func<Task> assertions) => Eventually.HoldsAsync(assertions, "the assertions hold");

    protected override Task WaitForRetriesAsync(TimeSpan delay, CancellationToken cancellationToken)
        => Task.Delay(2 * delay, cancellationToken);

    // Another client holds the key for one TTL, so the holder's renewals fail.
    protected override Task LoseLeaseAsync(string resource, TimeSpan ttl)
        => Get<IRedisCommands>().RunAsync(resource, database => database.StringSetAsync($"{resource}:{{default}}", "other", ttl), repeatable: true);
}
