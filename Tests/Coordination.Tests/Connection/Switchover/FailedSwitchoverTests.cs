using AspireRedis.Harness;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Connection.Switchover;

public sealed class FailedSwitchoverTests
{
    private static readonly RedisScript s_count = RedisScript.Load<TestClient>("count");

    [Fact]
    public async Task Writes_resume_on_the_old_primary_when_Sentinel_rejects_the_promotion()
    {
        // Sentinel never promotes a replica with priority 0, but reports this only after the switchover has paused the writes.
        await using var own = await OwnServers.StartAsync(new() { Replicas = 1, ServerSettings = ["replica-priority 0"] });
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        await client.Deployment.EvaluateAsync(s_count, ["writes"], []);
        var switchover = new PlannedSwitchover(ConfigurationOptions.Parse(own.ConnectionString), NullLogger<PlannedSwitchover>.Instance);

        var thrown = await Assert.ThrowsAsync<SwitchoverException>(
            () => switchover.RunAsync(maxPause: 10 * Eventually.DefaultBound));

        Assert.Contains("No suitable replica", thrown.Message, StringComparison.Ordinal);
        Assert.False(thrown.Promoted);
        // Writes must continue immediately, long before the pause would time out.
        Assert.Equal(2, (int)await client.Deployment.EvaluateAsync(s_count, ["writes"], []).WaitAsync(Eventually.DefaultBound));
        Assert.Equal("2", await own.Server.ExecuteAsync(default, "GET", "writes"));
    }

    [Fact]
    public async Task Switchover_reports_possible_loss_if_the_old_primary_is_not_demoted_in_time()
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 1 });
        await own.Server.ExecuteAsync(default, "ACL", "SETUSER", "default", "-replicaof", "-slaveof");
        var switchover = new PlannedSwitchover(ConfigurationOptions.Parse(own.ConnectionString), NullLogger<PlannedSwitchover>.Instance);

        var thrown = await Assert.ThrowsAsync<SwitchoverException>(() => switchover.RunAsync(maxPause: Eventually.DefaultBound));

        Assert.Contains("writes may be lost", thrown.Message, StringComparison.Ordinal);
        Assert.True(thrown.Promoted);
        // The old primary really does accept writes that the new one will never receive.
        Assert.Equal("OK", await own.Server.ExecuteAsync(default, "SET", "lost", "1"));
    }

    [Fact]
    public async Task Second_switchover_does_not_end_the_write_pause_of_the_first()
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 1 });
        var switchover = new PlannedSwitchover(ConfigurationOptions.Parse(own.ConnectionString), NullLogger<PlannedSwitchover>.Instance);

        var errors = await Task.WhenAll(Enumerable.Range(0, 2)
            .Select(_ => Record.ExceptionAsync(() => switchover.RunAsync(maxPause: Eventually.DefaultBound)).AsTask()));

        // If the refused call had ended the write pause, the other call would have thrown an exception about lost writes.
        Assert.Contains(null, errors);
        Assert.All(errors.OfType<Exception>(), error => Assert.False(Assert.IsType<SwitchoverException>(error).Promoted));
    }

    [Fact]
    public async Task Earlier_switchover_does_not_block_a_server_that_is_primary_again()
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 1 });
        var switchover = new PlannedSwitchover(ConfigurationOptions.Parse(own.ConnectionString), NullLogger<PlannedSwitchover>.Instance);
        // The key of a switchover lasts twice as long as its maximum pause.
        var first = await switchover.RunAsync(maxPause: Eventually.DefaultBound);
        await own.Redis.WaitUntilCompleteAsync();
        var promoted = await own.Redis.CurrentPrimaryAsync();
        own.Redis[promoted].Kill();
        await own.Redis.WaitForPrimaryOtherThanAsync(promoted);
        await own.Redis[promoted].StartAsync();
        await own.Redis[promoted].ExecuteAsync(default, "REPLICAOF", own.Server.Node.Host, $"{own.Server.Node.Port}");
        await own.Redis.WaitUntilCompleteAsync();

        var second = await switchover.RunAsync();

        Assert.Equal(first.From, second.From);
    }

    [Fact]
    public async Task Switchover_waits_for_the_promotion_even_if_Sentinel_does_not_reply()
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 1 });
        var options = ConfigurationOptions.Parse(own.ConnectionString);
        // The switchover connects to the primary after it has chosen a Sentinel.
        options.BeforeSocketConnect = (node, _, _) =>
        {
            if (EndPointCollection.ToString(node) == own.Server.Node.Address.ToString())
            {
                own.Redis.Topology.Sentinels.ToList().ForEach(sentinel => own.Redis[sentinel].Freeze());
            }
        };
        var switchover = new PlannedSwitchover(options, NullLogger<PlannedSwitchover>.Instance);

        var thrown = await Assert.ThrowsAsync<SwitchoverException>(() => switchover.RunAsync(maxPause: TimeSpan.FromSeconds(8)));

        Assert.Contains("has not promoted a replica within 8000 ms, but may still do so", thrown.Message, StringComparison.Ordinal);
    }
}
