using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Features.Processes;

/// <summary>Runs the cases with a Redis user that has only the documented permissions.</summary>
public sealed class RedisProcessTests(RedisFixture redis) : ProcessCases, IClassFixture<RedisFixture>
{
    public override async Task InitializeAsync()
    {
        var rules = new RedisAccessRules(Name).Processes(Name).Records($"{Name}-account");
        var options = RedisConnectionString.Parse(redis.ConnectionString);
        options.AllowAdmin = true;
        await using var connection = await ConnectionMultiplexer.ConnectAsync(options);
        object[] arguments = ["SETUSER", Name, "on", ">secret", .. rules.ToString().Split(' ')];
        await connection.GetDatabase().ExecuteAsync("ACL", arguments);
    }

    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = $"{redis.ConnectionString},user={Name},password=secret";
}
