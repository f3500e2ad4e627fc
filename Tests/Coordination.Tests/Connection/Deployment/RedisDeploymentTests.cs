using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Connection.Deployment;

public sealed class RedisDeploymentTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly RedisScript s_count = RedisScript.Load<TestClient>("count");
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(30);

    [Fact]
    public async Task Command_is_not_sent_when_its_token_is_already_cancelled()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var cancelled = new CancellationToken(canceled: true);
        var called = false;

        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => client.Deployment.EvaluateAsync(s_count, ["cancelled"], [],
            cancelled));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => client.Deployment.RunAsync("cancelled", database =>
        {
            called = true;
            return database.StringIncrementAsync("cancelled");
        }, repeatable: false, cancelled));

        Assert.False(called);
        Assert.False(await client.Database.KeyExistsAsync("cancelled"));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Cancellation_ends_the_wait_for_an_unresponsive_server(bool script)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        // Pauses writes through another connection, because a connection with a paused command processes nothing else.
        await using var observer = await TestClient.ConnectAsync(redis.ConnectionString);
        await observer.Database.ExecuteAsync("CLIENT", "PAUSE", 60_000, "WRITE");
        try
        {
            using var stopping = new CancellationTokenSource();
            Task write = script
                ? client.Deployment.EvaluateAsync(s_count, ["paused"], [], stopping.Token)
                : client.Deployment.RunAsync("paused", database => database.StringIncrementAsync("paused"), repeatable: false,
                    stopping.Token);
            await Eventually.TrueAsync(
                async () => ((string)(await observer.Database.ExecuteAsync("CLIENT", "LIST"))!)
                    .Contains(script ? "cmd=evalsha" : "cmd=incr", StringComparison.Ordinal),
                "the server has received the command");
            Assert.False(write.IsCompleted);
            await stopping.CancelAsync();
            await Assert.ThrowsAnyAsync<OperationCanceledException>(() => write.WaitAsync(s_bound));
        }
        finally
        {
            await observer.Database.ExecuteAsync("CLIENT", "UNPAUSE");
        }
    }

    [Fact]
    public async Task Command_fails_immediately_as_not_applied_when_there_is_no_connection()
    {
        await using var deployment = new RedisDeployment(
            () => throw new RedisConnectionException(ConnectionFailureType.UnableToConnect, CommandFlags.None, "not reached yet"), ()
            => new ConfigurationOptions());

        await Assert.ThrowsAsync<RedisUnavailableException>(() => deployment.EvaluateAsync(s_count, ["key"], []));
        await Assert.ThrowsAsync<RedisUnavailableException>(
            () => deployment.RunAsync("key", database => database.StringGetAsync("key"), repeatable: true));
    }

    // StackExchange.Redis keeps reporting the reason why its first connection attempt failed, even if later attempts fail differently.
    [Theory]
    [InlineData(",password=wrong")]
    [InlineData("")]
    public async Task Wrong_or_missing_password_is_reported_even_if_the_server_starts_late(string password)
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 0, Sentinels = 0, Password = "secret" });
        own.Server.Kill();
        await using var deployment = await RedisDeployment.ConnectAsync($"{own.Server.Node.Address}{password}");
        await own.Server.StartAsync();

        // The library checks the password in the background. On a busy machine, the first script can fail before that check has finished.
        await Eventually.HoldsAsync(
            async () =>
            {
                var thrown = await Assert.ThrowsAsync<RedisUnavailableException>(() => deployment.EvaluateAsync(s_count, ["key"], []));
                Assert.True(thrown.Message.Contains("rejected the user name or the password", StringComparison.Ordinal), thrown.Message);
            },
            "the exception names the cause");
    }

    [Fact]
    public async Task Error_names_the_deployment_when_it_is_used_after_disposal()
    {
        var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await client.DisposeAsync();

        foreach (var call in new Func<Task>[]
        {
            () => client.Deployment.EvaluateAsync(s_count, ["key"], []),
            () => client.Deployment.RunAsync("key", database => database.StringGetAsync("key"), repeatable: true),
        })
        {
            Assert.Equal(nameof(RedisDeployment), (await Assert.ThrowsAsync<ObjectDisposedException>(call)).ObjectName);
        }
    }

    [Fact]
    public async Task Script_without_a_key_is_rejected()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await Assert.ThrowsAsync<ArgumentOutOfRangeException>(() => client.Deployment.EvaluateAsync(s_count, [], []));
    }
}
