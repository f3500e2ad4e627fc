using Aspire.Hosting.Dotnet;
using AspireRedis.Contracts;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging;

namespace AspireRedis.AppHost;

/// <summary>Adds the commands with which the dashboard shows lock contention, stream lag and pending entries.</summary>
internal static class ShopCommands
{
    public static void AddDemoCommands(this IDistributedApplicationBuilder builder, ShopKeys keys)
    {
        var shop = new Shop(builder);
        var client = new ShopClient(shop, keys);
        var inventory = shop.Services[ShopService.Inventory];
        var orders = shop.Services[ShopService.Orders];
        var worker = shop.Services[ShopService.Notifications];
        var isSlow = false;
        worker.WithEnvironment(context =>
        {
            context.EnvironmentVariables["Mail__PickupDelay"] = isSlow ? "00:00:20" : "00:00:00";
        });

        inventory.Add(
            name: "seed",
            title: "Seed products",
            icon: "BoxMultiple",
            description: "Sets the name, price and stock of chair, table, lamp and sofa.",
            context => client.SeedAsync(context.CancellationToken));
        orders.Add(
            name: "sale",
            title: "Start a sale",
            icon: "Flash",
            description: "50 buyers queue for 3 sofas. Watch the row redis-locks.",
            context => client.SellSofasAsync(context.CancellationToken));
        orders.Add(
            name: "traffic",
            title: "Send steady traffic",
            icon: "Cart",
            description: "Places five orders a second, for two minutes. Meanwhile, crash the Redis primary.",
            context => client.SendTrafficAsync(120, context.CancellationToken));
        worker.Add(
            name: "stop-consumer",
            title: "Stop under load",
            icon: "Pause",
            description: "Stops this service during 40 s of orders. Watch the lag in the row redis-group-mailers.",
            context => DisturbAsync(context, KnownResourceCommands.StopCommand, KnownResourceCommands.StartCommand));
        worker.Add(
            name: "slow-consumer",
            title: "Slow down under load",
            icon: "AnimalTurtle",
            description: "Delays each email during 40 s of orders. Watch the pending entries in the row redis-group-mailers.",
            context => DisturbAsync(context, KnownResourceCommands.RestartCommand, KnownResourceCommands.RestartCommand));

        async Task<string> DisturbAsync(ExecuteCommandContext context, string begin, string end)
        {
            var commands = context.Services.GetRequiredService<ResourceCommandService>();

            // Otherwise, the worker would not start again while a Redis server is down, for example after "Crash primary".
            foreach (var wait in worker.Resource.Annotations.OfType<WaitAnnotation>().ToList())
            {
                worker.Resource.Annotations.Remove(wait);
            }

            try
            {
                isSlow = true;
                await commands.ExecuteCommandAsync(worker.Resource, begin, context.CancellationToken);
                return await client.SendTrafficAsync(40, context.CancellationToken);
            }
            finally
            {
                isSlow = false;
                await commands.ExecuteCommandAsync(worker.Resource, end, CancellationToken.None);
            }
        }
    }

    /// <summary>Stores the products when there are none yet, so that new users can immediately place orders.</summary>
    public static void SeedIfEmpty(this Shop shop, ShopKeys keys)
    {
        var client = new ShopClient(shop, keys);
        shop.Services[ShopService.Inventory].OnResourceReady(async (resource, ready, token) =>
        {
            try
            {
                if (await client.IsEmptyAsync(token))
                {
                    await client.SeedAsync(token);
                }
            }
            catch (HttpRequestException e)
            {
                var loggers = ready.Services.GetRequiredService<ResourceLoggerService>();
                loggers.GetLogger(resource).LogWarning(
                    "Could not store the initial products: {Reason} Choose \"Seed products\" to try again.", e.Message);
            }
        });
    }

    private static void Add(
        this IResourceBuilder<DotnetProjectResource> service,
        string name,
        string title,
        string icon,
        string description,
        Func<ExecuteCommandContext, Task<string>> runAsync)
    {
        var options = new CommandOptions
        {
            Description = description,
            IconName = icon,
            UpdateState = EnableIfHealthy,
        };
        service.WithCommand(name, title, async context => CommandResults.Success(await runAsync(context)), options);
    }

    private static ResourceCommandState EnableIfHealthy(UpdateCommandStateContext context)
    {
        var isHealthy = context.ResourceSnapshot.HealthStatus == HealthStatus.Healthy;
        return isHealthy ? ResourceCommandState.Enabled : ResourceCommandState.Disabled;
    }
}
