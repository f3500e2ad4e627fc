using System.Net;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace AspireRedis.AppHost.Tests;

/// <summary>Tests the dashboard commands that cause faults.</summary>
[Collection(nameof(StartedAppHost))]
public sealed class FaultTests(StartedAppHost host)
{
    [Fact]
    public async Task Primary_crash_promotes_a_replica_without_data_loss_and_updates_the_dashboard()
    {
        await host.PutAsync("failover-chair", 10);
        var model = host.App.Services.GetRequiredService<DistributedApplicationModel>();
        await StartedAppHost.CompleteAsync(model.Resources.OfType<RedisSentinelResource>().Single());
        var first = StartedAppHost.Property(await host.ShownAsync("redis", s => HasPrimary(s) && s.HealthStatus == HealthStatus.Healthy),
            "redis.primary")!;
        var before = await host.PlaceAsync("88", "failover-chair");

        // The dashboard must show the outage immediately. The periodic health checks run only every 30 s and would miss such a short
        // outage. The test watches before the crash, because Aspire may report a container's exit only after the failover.
        var watching = host.ShownAsync("redis", s => s.HealthStatus != HealthStatus.Healthy);
        Assert.Equal($"{first} was killed; it was the primary.", await host.CommandAsync("redis", "crash-primary"));
        var outage = await watching;
        Assert.Equal(("No primary", KnownResourceStateStyles.Error), (outage.State?.Text, outage.State?.Style));
        Assert.Empty(outage.Urls);
        var dead = await host.ShownAsync(first, s => s.State?.Text != KnownResourceStates.Running && s.ResourceType == "Redis server");
        Assert.Equal("none", StartedAppHost.Property(dead, "redis.role"));
        Assert.DoesNotContain(dead.Urls, u => !u.IsInactive);
        var deployment = await host.ShownAsync("redis", s => HasPrimary(s) && StartedAppHost.Property(s, "redis.primary") != first);
        var second = StartedAppHost.Property(deployment, "redis.primary")!;
        // The dashboard shows the URL column by default, so users can see the primary without opening the details.
        Assert.StartsWith($"{second} is the primary (", Assert.Single(deployment.Urls).DisplayProperties.DisplayName,
            StringComparison.Ordinal);
        await host.ShownAsync(second, s => s.ResourceType == "Redis primary"
            && Assert.Single(s.Urls).DisplayProperties.DisplayName.StartsWith("primary (", StringComparison.Ordinal));
        var after = await host.PlaceAsync("89", "failover-chair");

        foreach (var order in new[] { before, after })
        {
            await host.ConfirmedAsync(order);
            await host.MailedAsync(order);
        }
        Assert.Equal(8, await host.StockAsync("failover-chair"));

        // A service waits for Redis again when it restarts.
        await host.ShownAsync("redis", s => s.HealthStatus == HealthStatus.Healthy
            && StartedAppHost.Property(s, "resource.source") == $"no response from {first}");
        await host.CommandAsync("notifications-worker", "restart");
        await host.MailedAsync(await host.PlaceAsync("90", "failover-chair"));

        var primaries = host.PrimariesUntilInSyncAsync(first);
        await host.CommandAsync(first, "start");
        Assert.Equal(0, await primaries);
        var back = await host.ShownAsync(first, s => s.ResourceType == "Redis replica" && StartedAppHost.Property(s, "redis.link") == "up");
        Assert.Equal(second, StartedAppHost.Property(back, "redis.primary"));
        await host.ShownAsync("redis", s => StartedAppHost.Property(s, "redis.replicas_in_sync") == "2 of 2");
    }

    [Fact]
    public async Task Planned_switchover_fails_no_request_and_its_span_appears_on_the_dashboard()
    {
        await host.PutAsync("switchover-chair", 1000);
        var first = StartedAppHost.Property(await host.ShownAsync("redis", HasPrimaryAndReplicas), "redis.primary")!;
        using var done = new CancellationTokenSource();
        var buying = Task.Run(async () =>
        {
            var placed = 0;
            while (!done.IsCancellationRequested)
            {
                using var answer = await host.Orders.PostAsync("/orders", StartedAppHost.Order("93", "switchover-chair"),
                    CancellationToken.None);
                Assert.Equal(HttpStatusCode.Created, answer.StatusCode);
                placed++;
            }
            return placed;
        });

        await host.CommandAsync("redis", "switchover");
        var second = StartedAppHost.Property(await host.ShownAsync("redis", HasPrimary), "redis.primary");
        await done.CancelAsync();

        Assert.NotEqual(first, second);
        Assert.Equal(1000 - await buying, await host.StockAsync("switchover-chair"));
        await host.ShownAsync(first, s => s.ResourceType == "Redis replica");
        await Eventually.HoldsAsync(
            async () =>
            {
                var span = (await host.SpansAsync()).First(s => s.Name == "redis failover"
                    && StartedAppHost.Tag(s.Text, "redis.failover.planned") is "true");
                Assert.Contains("first-success", span.Text, StringComparison.Ordinal);
                Assert.Contains("redis.failovers", host.MetricPeaks.Keys);
            },
            "the dashboard has received the switchover's span", StartedAppHost.Bound);
    }

    [Fact]
    public async Task Disconnected_replica_stays_a_replica_and_catches_up_after_reconnecting()
    {
        var primary = StartedAppHost.Property(await host.ShownAsync("redis",
            s => StartedAppHost.Property(s, "redis.replicas_in_sync") == "2 of 2"), "redis.primary")!;
        var replica = new[] { "redis-1", "redis-2", "redis-3" }.First(n => n != primary);
        await host.ShownAsync(replica, s => Enabled(s, "cut-off") && !Enabled(s, "reconnect"));
        await host.ShownAsync(replica, s => StartedAppHost.Property(s, "redis.problems") == "none");
        await host.ShownAsync(primary, s => !Enabled(s, "cut-off"));

        await host.CommandAsync(replica, "cut-off");
        var cut = await host.ShownAsync(replica, s => StartedAppHost.Property(s, "redis.link") == "down");
        Assert.Equal("Redis replica", cut.ResourceType);
        Assert.NotEqual("none", StartedAppHost.Property(cut, "redis.problems") ?? "none");
        await host.ShownAsync("redis", s => StartedAppHost.Property(s, "redis.replicas_in_sync") == "1 of 2");
        await host.ShownAsync(replica, s => Enabled(s, "reconnect") && !Enabled(s, "cut-off"));

        await host.CommandAsync(replica, "reconnect");
        await host.ShownAsync(replica, s => StartedAppHost.Property(s, "redis.link") == "up");
        await host.ShownAsync("redis", s => StartedAppHost.Property(s, "redis.replicas_in_sync") == "2 of 2");
    }

    [Fact]
    public async Task Frozen_Sentinel_is_shown_on_the_dashboard_and_resumes_when_unfrozen()
    {
        await host.CommandAsync("redis-sentinel-3", "freeze");
        await host.ShownAsync("redis-sentinel-3", s => StartedAppHost.Property(s, "redis.frozen") == "True" && Enabled(s, "unfreeze")
            && !Enabled(s, "freeze"));
        await host.ShownAsync("redis", s => StartedAppHost.Property(s, "redis.sentinels_usable") == "2 of 3, quorum 2");
        await host.CommandAsync("redis-sentinel-3", "unfreeze");
        // Checks only the node, because Aspire checks a healthy deployment's state only every 30 s.
        await host.ShownAsync("redis-sentinel-3", s => StartedAppHost.Property(s, "redis.frozen") != "True" && Enabled(s, "freeze")
            && !Enabled(s, "unfreeze"));
    }

    [Fact]
    public async Task Stopped_worker_delivers_pending_emails_after_a_restart()
    {
        await host.PutAsync("worker-chair", 1);
        await host.CommandAsync("notifications-worker", "stop");
        await host.ShownAsync("notifications-worker", s => KnownResourceStates.TerminalStates.Contains(s.State?.Text));
        var order = await host.PlaceAsync("90", "worker-chair");
        await host.ConfirmedAsync(order);
        Assert.False(host.IsMailed(order));

        await host.CommandAsync("notifications-worker", "start");
        await host.MailedAsync(order);
    }

    private static bool HasPrimary(CustomResourceSnapshot snapshot)
        => StartedAppHost.Property(snapshot, "redis.primary")?.StartsWith("redis-", StringComparison.Ordinal) == true;

    private static bool HasPrimaryAndReplicas(CustomResourceSnapshot snapshot)
        => HasPrimary(snapshot) && StartedAppHost.Property(snapshot, "redis.replicas_in_sync") == "2 of 2";

    private static bool Enabled(CustomResourceSnapshot snapshot, string command)
        => snapshot.Commands.Any(c => c.Name == command && c.State == ResourceCommandState.Enabled);
}
