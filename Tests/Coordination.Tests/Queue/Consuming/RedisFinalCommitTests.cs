using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

public sealed class RedisFinalCommitTests(RedisFixture redis) : FinalCommitCases, IClassFixture<RedisFixture>
{
    public override async ValueTask InitializeAsync() => await redis.FlushAsync();

    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;

    protected override Task SoonAsync(Func<Task> assertions) => Eventually.HoldsAsync(assertions, "the assertions hold");

    // Redis has a clock of its own, so this method deletes the marks that would expire.
    protected override Task DelayCommitAsync() => Task.Delay(30);

    protected override async Task PassWindowAsync()
    {
        await using var connection = await ConnectAsync();
        var database = connection.GetDatabase();
        await foreach (var key in connection.GetServers()[0].KeysAsync(pattern: "handled:*"))
        {
            if (await database.KeyTimeToLiveAsync(key) <= (2 * Window) + TimeSpan.FromSeconds(1))
            {
                await database.KeyDeleteAsync(key);
            }
        }
    }

    protected override async Task AssertNoMarksAsync()
    {
        await using var connection = await ConnectAsync();
        Assert.Empty(connection.GetServers()[0].Keys(pattern: "handled:*"));
    }

    private Task<ConnectionMultiplexer> ConnectAsync()
    {
        var options = RedisConnectionString.Parse(redis.ConnectionString);
        options.AllowAdmin = true;
        return ConnectionMultiplexer.ConnectAsync(options);
    }
}
