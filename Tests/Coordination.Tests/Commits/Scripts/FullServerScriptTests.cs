using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Commits.Scripts;

/// <summary>Tests the flags with which a script runs on a server that has reached <c>maxmemory</c>.</summary>
[Trait("Speed", "Fast")]
public sealed class FullServerScriptTests
{
    [Fact]
    public async Task Script_runs_on_an_out_of_memory_server_only_if_it_is_flagged_to_allow_that()
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        await client.Database.ExecuteAsync("CONFIG", "SET", "maxmemory", 1);

        var thrown = await Assert.ThrowsAsync<RedisServerException>(() => RunAsync("return redis.call('INCR', KEYS[1])"));

        Assert.Equal(RedisErrorKind.OutOfMemory, thrown.Kind);
        Assert.Equal(1, (int)await RunAsync("#!lua flags=allow-oom\nreturn redis.call('INCR', KEYS[1])"));
        Assert.Equal(1, (int)await RunAsync("#!lua flags=no-writes\nreturn redis.call('GET', KEYS[1])"));

        Task<RedisResult> RunAsync(string text)
            => client.Commands.EvaluateAsync(RedisScript.FromText("full", text), ["{full}"], [], new() { Durability = Durability.Replica });
    }

    [Theory]
    [InlineData("-- A comment.\nreturn 1")]
    [InlineData("#!lua\nreturn 1")]
    [InlineData("return 1")]
    public void Out_of_memory_flag_replaces_a_blank_or_comment_first_line_of_the_script(string text)
        => Assert.Equal("#!lua flags=allow-oom\nreturn 1", RedisScript.FromText("flag", text).EvenIfFull.Text);
}
