using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Harness;
using AspireRedis.Hosting.Resources;

namespace AspireRedis.AppHost.Tests;

/// <summary>Tests that an idle deployment publishes nothing, because the dashboard redraws its open menu after each update.</summary>
public sealed class IdleDashboardTests
{
    [Fact]
    public Task Idle_cluster_publishes_no_resource() => AssertAtRestAsync(builder => builder.AddRedisCluster("redis"));

    [Fact]
    public Task Idle_regions_and_their_witnesses_publish_no_resource() => AssertAtRestAsync(builder =>
    {
        var witnesses = builder.AddRedlockNodes("witnesses", 3);
        builder.AddRedisSentinel("redis").WithReplicas(1).WithSentinels(1).WithStandbyRegion("eu", witnesses);
    });

    [Theory]
    [InlineData(0L, 0, "less than 1 MiB and 3 s")]
    [InlineData(1_048_575L, 2, "less than 1 MiB and 3 s")]
    [InlineData(1_048_576L, 0, "1048576 bytes, 0 s")]
    [InlineData(140L, 3, "140 bytes, 3 s")]
    [InlineData(140L, null, "less than 1 MiB")]
    [InlineData(2_000_000L, null, "2000000 bytes")]
    [InlineData(null, null, "unknown")]
    public void Only_an_unusual_lag_has_exact_figures(long? bytes, int? seconds, string expected)
    {
        TimeSpan? time = seconds is null ? null : TimeSpan.FromSeconds(seconds.Value);

        Assert.Equal(expected, DashboardProperty.DescribeLag(bytes, time));
    }

    private static async Task AssertAtRestAsync(Action<IDistributedApplicationBuilder> addRedis)
    {
        using var bound = new CancellationTokenSource(StartedAppHost.Bound);
        var builder = OwnModel.Create(RedisMode.Executable);
        addRedis(builder);
        await using var app = builder.Build();
        await app.StartAsync(bound.Token);
        await app.ResourceNotifications.WaitForResourceHealthyAsync("redis", WaitBehavior.WaitOnResourceUnavailable, bound.Token);
        await app.ShowsAsync("redis-failovers", "failovers 0");

        await StartedAppHost.AtRestAsync(app);

        await app.StopAsync();
    }
}
