using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

public sealed class RedisBatchTests(RedisFixture redis) : BatchCases, IClassFixture<RedisFixture>
{
    public override async ValueTask InitializeAsync() => await redis.FlushAsync();

    [Fact]
    public async Task Batch_that_ignores_its_time_limit_counts_against_none_of_its_events()
    {
        OnBatch = batch => batch.Events.Count > 1 ? new TaskCompletionSource().Task : CommitAsync(batch);
        await StartBankAsync(group =>
        {
            group.MaxDeliveries = 1;
            group.HandlerTimeout = TimeSpan.FromSeconds(3);
        });

        await HandleTogetherAsync("a1 a2 a4");

        Assert.Equal(7, await BalanceAsync("a"));
    }

    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;

    protected override Task SoonAsync(Func<Task> assertions) => Eventually.HoldsAsync(assertions, "the assertions hold");

    // Redis has a clock of its own, so this method deletes the marks that would expire.
    protected override async Task PassWindowAsync()
    {
        await using var connection = await ConnectAsync();
        var database = connection.GetDatabase();
        await foreach (var key in connection.GetServers()[0].KeysAsync(pattern: "handled:*"))
        {
            if (await database.KeyTimeToLiveAsync(key) <= TimeSpan.FromMinutes(121))
            {
                await database.KeyDeleteAsync(key);
            }
        }
    }

    private Task<ConnectionMultiplexer> ConnectAsync()
    {
        var options = RedisConnectionString.Parse(redis.ConnectionString);
        options.AllowAdmin = true;
        return ConnectionMultiplexer.ConnectAsync(options);
    }
}
