using System.Diagnostics;
using AspireRedis.Coordination;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Shop.Tests.Faults;

/// <summary>Checks that ordinary operation raises no alarm about shared names or stranded work.</summary>
[Trait("Speed", "Long")]
public sealed class FalseAlarmTests
{
    // An idle group is reported after a minute, at the next check.
    private static readonly TimeSpan s_timeUntilAlarm = TimeSpan.FromSeconds(75);

    [Fact]
    public async Task Rolling_restart_and_failover_raise_no_alarm_about_groups_or_records()
    {
        await using var shop = await ShopSystem.StartAsync(topology: null);
        List<HostedService> instances = [];
        foreach (var service in new[] { shop.OrdersInstance, shop.InventoryInstance, shop.WorkerInstance })
        {
            await shop.WaitUntilWorkingAsync();
            var spare = await shop.StartAnotherAsync(service.Project);
            instances.AddRange((HostedService)service.Running, (HostedService)spare.Running);
            await service.StopAsync();
            await service.StartAsync();
            await spare.StopAsync();
            instances.Add((HostedService)service.Running);
        }

        var primary = await shop.Redis.CurrentPrimaryAsync();
        shop.Redis[primary].Kill();
        await shop.Redis.WaitForPrimaryOtherThanAsync(primary);
        await shop.Redis[primary].StartAsync();

        var sinceFailover = Stopwatch.StartNew();
        while (sinceFailover.Elapsed < s_timeUntilAlarm)
        {
            await shop.WaitUntilWorkingAsync();
        }

        var warnings = instances.SelectMany(instance => instance.Log.Lines).Where(line => line.Level >= LogLevel.Warning);
        Assert.DoesNotContain(warnings, line => line.Category == typeof(GroupWatcher).FullName);
        foreach (var root in instances.Where(instance => !instance.HasExited).Select(instance => instance.Services.Deployment()))
        {
            Assert.Empty(root.Store.Owners.Refusals);

            // This shows that the watcher has run, with the service's own Redis user.
            var service = root.GroupWatcher.OwnGroups[0].Service;
            Assert.NotEmpty(await root.Backend.GroupDirectory.ListKnownAsync(service, CancellationToken.None));
        }
    }
}
