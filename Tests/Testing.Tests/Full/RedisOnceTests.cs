using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Testing.Tests.Full;

public sealed class RedisOnceTests(RedisFixture redis) : OnceCases, IClassFixture<RedisFixture>
{
    protected override void Connect(WebApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = redis.ConnectionString;

    protected override Task LetTimePassAsync() => Task.CompletedTask;

    protected override Task LoseLeasesAsync(string prefix) => Services.GetRequiredService<RedisDeployment>().Connection.GetDatabase()
        .ScriptEvaluateAsync("for _, key in ipairs(redis.call('KEYS', ARGV[1])) do redis.call('DEL', key) end", [], [$"{prefix}*"]);
}
