using AspireRedis.Coordination.Tests.Support.Sagas;
using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Sagas;

/// <summary>Runs the cases with a Redis user that has only the documented permissions.</summary>
public sealed class RedisSagaTests(RedisFixture redis) : SagaCases, IClassFixture<RedisFixture>
{
    public override async ValueTask InitializeAsync()
    {
        var rules = new RedisAccessRules(Name).Sagas(Name).Records($"{Name}-account");
        var options = RedisConnectionString.Parse(redis.ConnectionString);
        options.AllowAdmin = true;
        await using var connection = await ConnectionMultiplexer.ConnectAsync(options);
        object[] arguments = ["SETUSER", Name, "on", ">secret", .. rules.ToString().Split(' ')];
        await connection.GetDatabase().ExecuteAsync("ACL", arguments);
    }

    [Fact]
    public async Task Repair_of_all_finds_each_saga_although_retries_reorder_the_list()
    {
        var ids = Enumerable.Range(0, 300).Select(number => $"acme/{number}").ToList();
        On["mail"] = _ => throw new RetryLaterException(TimeSpan.FromMilliseconds(1));
        await DeployAsync("mail");
        await WriteAsync(tx => ids.ForEach(id => tx.Start(id, new Trip())));
        await Eventually.TrueAsync(() => Calls.Count > ids.Count, "the retries have begun");

        Assert.Equal(ids.Count, await Trips.RepairAllAsync<Trip>(SagaRepair.Cancel, SagaStatus.Running));
    }

    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = $"{redis.ConnectionString},user={Name},password=secret";
}
