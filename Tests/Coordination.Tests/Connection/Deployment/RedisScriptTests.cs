using AspireRedis.Coordination.Tests.Locking;
using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Connection.Deployment;

[Trait("Speed", "Fast")]
public sealed class RedisScriptTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public void Include_directive_is_replaced_by_the_text_of_the_library_script()
    {
        var script = RedisScript.Load<LeaseFencingCases>("guarded-increment");
        Assert.Equal("guarded-increment", script.Name);
        Assert.Contains("local function fencing_accepts", script.Text, StringComparison.Ordinal);
        Assert.DoesNotContain("--@include", script.Text, StringComparison.Ordinal);
    }

    [Fact]
    public void Script_from_text_can_include_a_library_script()
    {
        var script = RedisScript.FromText("inline", "--@include fencing\nreturn 1", repeatable: true);

        Assert.Equal(("inline", true), (script.Name, script.Repeatable));
        Assert.Contains("local function fencing_accepts", script.Text, StringComparison.Ordinal);
        Assert.Throws<ArgumentException>("text", () => RedisScript.FromText("empty", " "));
    }

    [Fact]
    public void Error_names_a_script_that_is_not_embedded()
    {
        var thrown = Assert.Throws<InvalidOperationException>(() => RedisScript.Load<RedisScriptTests>("missing"));
        Assert.Contains("'missing.lua'", thrown.Message, StringComparison.Ordinal);
        // This script is in another assembly.
        Assert.Throws<InvalidOperationException>(() => RedisScript.Load<RedisLeaseProvider>("guarded-increment"));
    }

    [Fact]
    public void Embedded_script_is_found_from_a_class_in_a_different_namespace()
    {
        Assert.Equal("guarded-increment", RedisScript.Load<RedisScriptTests>("guarded-increment").Name);

        // Two folders contain a script with this name. The script next to the given class is loaded. If there is none, loading fails.
        Assert.Contains("streams", RedisScript.Load<Queue.Consuming.LargeEntryTests>("twice").Text, StringComparison.Ordinal);
        Assert.Contains("locking", RedisScript.Load<Locking.LeaseInputTests>("twice").Text, StringComparison.Ordinal);
        var thrown = Assert.Throws<InvalidOperationException>(() => RedisScript.Load<RedisScriptTests>("twice"));
        Assert.Contains("Tests.Queue.Consuming.twice.lua", thrown.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Error_names_an_include_that_does_not_exist()
    {
        var thrown = Assert.Throws<InvalidOperationException>(() => RedisScript.Load<RedisScriptTests>("including-nothing"));
        Assert.Contains("no-such-script.lua", thrown.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Script_still_runs_after_the_script_cache_is_flushed()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var script = RedisScript.Load<LeaseFencingCases>("guarded-increment");
        for (var i = 0; i < 3; i++)
        {
            Assert.Equal(1, (int)await client.Deployment.EvaluateAsync(script, ["script"], [1, i]));
            await client.Database.ExecuteAsync("SCRIPT", "FLUSH");
        }
        Assert.Equal(2, (int)await client.Database.HashGetAsync("script", "count"));
    }

    [Fact]
    public async Task Script_error_surfaces_as_a_server_exception()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.Database.StringSetAsync("wrong-type", "x");
        var script = RedisScript.Load<LeaseFencingCases>("guarded-increment");
        var thrown = await Assert.ThrowsAsync<RedisServerException>(() => client.Deployment.EvaluateAsync(script, ["wrong-type"], [1, 1]));
        Assert.Contains("script 'guarded-increment', first key 'wrong-type'", thrown.Message, StringComparison.Ordinal);
    }
}
