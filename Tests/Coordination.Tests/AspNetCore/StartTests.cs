using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;
using AspireRedis.Topology;

namespace AspireRedis.Coordination.Tests.AspNetCore;

/// <summary>Tests hosts that start while they cannot use Redis.</summary>
public sealed class StartTests
{
    // If each handler added a wait of 2 s, this number would exceed the bound of the tests.
    private const int Many = 30;

    [Fact]
    public async Task Outage_is_reported_in_one_sentence_however_many_groups_there_are()
    {
        await using var host = await TestHost.StartAsync($"127.0.0.1:{PortAllocator.Next()}",
            redis => Enumerable.Range(0, Many).ToList().ForEach(number => redis.AddHandler<Numbered, Idle>($"g{number}")));
        await Eventually.TrueAsync(
            () => host.Log.Lines.Count(line => line.Text.Contains("cannot read", StringComparison.Ordinal)) >= Many, "all groups have failed");

        var health = await host.ConsumerHealthAsync().WaitAsync(Eventually.DefaultBound);

        Assert.Equal("Failure outage () #no-primary", health.Data.Findings());
    }

    [Fact]
    public async Task Startup_delay_during_an_outage_does_not_grow_with_the_number_of_handlers()
    {
        await using var host = await TestHost.StartAsync($"127.0.0.1:{PortAllocator.Next()}",
            redis => Enumerable.Range(0, Many).ToList().ForEach(_ => redis.AddChannelHandler<Numbered, Idle>()))
            .WaitAsync(Eventually.DefaultBound);

        // Redis may be starting too, so the warning comes later.
        Assert.False(HasWarned());
        await Eventually.TrueAsync(HasWarned, "the host warns");

        bool HasWarned() => host.Log.Lines.Any(line => line.Text.StartsWith("Could not connect to Redis", StringComparison.Ordinal));
    }

    [ProgramFact(RequiredProgram.Python)]
    public async Task Startup_warning_reports_a_wrong_password()
    {
        await using var redis = await ManagedRedis.StartAsync("tokens");

        await using var host = await TestHost.StartAsync($"{redis.ConnectionString},password=wrong");

        Assert.Contains(host.Log.Lines, line => line.Text.Contains("The client keeps trying. WRONGPASS", StringComparison.Ordinal));
    }

    [ProgramFact(RequiredProgram.Python)]
    public async Task Startup_fails_when_a_database_number_is_set_for_a_cluster()
    {
        await using var redis = await ManagedRedis.StartAsync("elasticache-serverless");

        var thrown = await Assert.ThrowsAsync<ArgumentException>(() => TestHost.StartAsync($"redis://{redis.ConnectionString}/1"));

        Assert.Contains("a database other than 0", thrown.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Startup_fails_when_the_database_does_not_exist()
    {
        await using var own = await OwnServers.StartAsync();

        var thrown = await Assert.ThrowsAsync<ReleaseRefusedException>(
            () => TestHost.StartAsync($"{own.ConnectionString},defaultDatabase=99"));

        var advice = ServerRule.All.Single(rule => rule.Id == "missing-command").Advice;
        Assert.Contains(advice, Assert.Single(thrown.Differences), StringComparison.Ordinal);
    }

    private sealed class Idle : IEventHandler<Numbered>, IChannelHandler<Numbered>
    {
        public Task HandleAsync(Numbered message, CancellationToken cancellationToken) => Task.CompletedTask;

        public Task HandleAsync(Numbered message, EventContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
