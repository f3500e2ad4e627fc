using Aspire.Hosting.Dotnet;
using AspireRedis.Contracts;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging;

namespace AspireRedis.AppHost;

/// <summary>Adds the commands with which the dashboard shows lock contention, stream lag and pending entries.</summary>
internal static class ShopCommands
{
    public static void AddCommands(this Shop shop, ShopKeys keys)
    {
        var client = new ShopClient(shop, keys);
        var worker = shop.Services[ShopService.Notifications];
        var isSlow = false;
        worker.WithEnvironment(context => context.EnvironmentVariables["Mail__PickupDelay"] = isSlow ? "00:00:20" : "00:00:00");

        shop.Services[ShopService.Inventory].Add("seed", "Seed products", "BoxMultiple",
            "Sets the name, price and stock of chair, table, lamp and sofa.", context => client.SeedAsync(null, context.CancellationToken));
        shop.Services[ShopService.Orders]
            .Add("sale", "Start a sale", "Flash", "50 buyers queue for 3 sofas. Watch redis.lock.waiters in inventory-api.",
                context => client.SellSofasAsync(context.CancellationToken))
            .Add("traffic", "Send steady traffic", "Cart", "Places five orders a second, for two minutes. Meanwhile, crash the Redis primary.",
                context => client.SendTrafficAsync(120, context.CancellationToken));
        worker
            .Add("stop-consumer", "Stop under load", "Pause", "Stops this service during 40 s of orders. Watch redis.stream.lag in orders-api.",
                context => DisturbAsync(context, KnownResourceCommands.StopCommand, KnownResourceCommands.StartCommand))
            .Add("slow-consumer", "Slow down under load", "AnimalTurtle",
                "Delays each email during 40 s of orders. Watch redis.stream.pending in orders-api.",
                context => DisturbAsync(context, KnownResourceCommands.RestartCommand, KnownResourceCommands.RestartCommand));

        async Task<string> DisturbAsync(ExecuteCommandContext context, string begin, string end)
        {
            var commands = context.Services.GetRequiredService<ResourceCommandService>();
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
    public static void SeedIfEmpty(this Shop shop, ShopKeys keys) => shop.Services[ShopService.Inventory].OnResourceReady(
        async (resource, ready, token) =>
        {
            try
            {
                var client = new ShopClient(shop, keys);
                await (await client.IsEmptyAsync(token) ? client.SeedAsync(null, token) : Task.CompletedTask);
            }
            catch (HttpRequestException e)
            {
                ready.Services.GetRequiredService<ResourceLoggerService>().GetLogger(resource).LogWarning(
                    "Could not store the initial products: {Reason} Choose \"Seed products\" to try again.", e.Message);
            }
        });

    private static IResourceBuilder<DotnetProjectResource> Add(
        this IResourceBuilder<DotnetProjectResource> service, string name, string title, string icon, string description,
        Func<ExecuteCommandContext, Task<string>> runAsync)
        => service.WithCommand(name, title, async context => CommandResults.Success(await runAsync(context)), new CommandOptions
        {
            Description = description,
            IconName = icon,
            UpdateState = context => context.ResourceSnapshot.HealthStatus == HealthStatus.Healthy
                ? ResourceCommandState.Enabled : ResourceCommandState.Disabled,
        });
}
