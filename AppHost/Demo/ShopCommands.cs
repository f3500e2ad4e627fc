using Aspire.Hosting.Dotnet;
using AspireRedis.Contracts;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging;

namespace AspireRedis.AppHost;

/// <summary>Adds the commands with which the dashboard shows lock contention, stream lag and pending entries.</summary>
/// <remarks>With two regions, the services of both have the commands, and each command acts on the active region.</remarks>
internal sealed class ShopCommands(IDistributedApplicationBuilder builder, ShopKeys keys)
{
    private volatile bool _isMailSlow;

    public void AddTo(Shop shop)
    {
        var inventory = shop.Services[ShopService.Inventory];
        var orders = shop.Services[ShopService.Orders];
        var worker = shop.Services[ShopService.Notifications];
        worker.WithEnvironment(context =>
        {
            context.EnvironmentVariables["Mail__PickupDelay"] = _isMailSlow ? "00:00:20" : "00:00:00";
        });

        inventory.Add(
            name: "seed",
            title: "Seed products",
            icon: "BoxMultiple",
            description: "Sets the name, price and stock of chair, table, lamp and sofa.",
            context => ClientFor(context).SeedAsync(context.CancellationToken));
        inventory.Add(
            name: "rebuild-sales",
            title: "Rebuild the sales figures",
            icon: "History",
            description: "Counts the sold items again from their histories, and compares the figures for the sofa.",
            context => ClientFor(context).RebuildSalesAsync(context.CancellationToken));
        orders.Add(
            name: "flood",
            title: "Exceed the rate limit",
            icon: "TopSpeed",
            description: "Sends empty orders until the rate limit refuses one.",
            context => ClientFor(context).ExceedRateLimitAsync(context.CancellationToken));
        orders.Add(
            name: "sale",
            title: "Start a sale",
            icon: "Flash",
            description: "50 buyers queue for 3 sofas. Watch the row redis-locks.",
            context => ClientFor(context).SellSofasAsync(context.CancellationToken));
        orders.Add(
            name: "traffic",
            title: "Send steady traffic",
            icon: "Cart",
            description: "Places five orders a second, for two minutes. Meanwhile, crash the Redis primary.",
            context => ClientFor(context).SendTrafficAsync(120, context.CancellationToken));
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
    }

    private ShopClient ClientFor(ExecuteCommandContext context) => new(Shop.ActiveOf(builder, context.Services), keys);

    private async Task<string> DisturbAsync(ExecuteCommandContext context, string begin, string end)
    {
        var worker = Shop.ActiveOf(builder, context.Services).Services[ShopService.Notifications].Resource;

        // Otherwise, the worker would not start again while a Redis server is down, for example after "Crash primary".
        foreach (var wait in worker.Annotations.OfType<WaitAnnotation>().ToList())
        {
            worker.Annotations.Remove(wait);
        }

        try
        {
            _isMailSlow = true;
            await ResourceStep.RunAsync(worker, begin, context.Services, context.CancellationToken);
            return await ClientFor(context).SendTrafficAsync(40, context.CancellationToken);
        }
        finally
        {
            _isMailSlow = false;
            await ResourceStep.RunAsync(worker, end, context.Services, CancellationToken.None);
        }
    }
}

internal static class ShopCommandsExtensions
{
    public static void AddDemoCommands(this IDistributedApplicationBuilder builder, ShopKeys keys)
    {
        var commands = new ShopCommands(builder, keys);
        foreach (var shop in Shop.AllOf(builder))
        {
            commands.AddTo(shop);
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

    public static void Add(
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
        service.WithCommand(name, title, ExecuteAsync, options);

        async Task<ExecuteCommandResult> ExecuteAsync(ExecuteCommandContext context)
        {
            try
            {
                return CommandResults.Success(await runAsync(context));
            }
            catch (Exception e) when (e is InvalidOperationException or HttpRequestException)
            {
                return CommandResults.Failure(e);
            }
        }
    }

    private static ResourceCommandState EnableIfHealthy(UpdateCommandStateContext context)
    {
        var isHealthy = context.ResourceSnapshot.HealthStatus == HealthStatus.Healthy;
        return isHealthy ? ResourceCommandState.Enabled : ResourceCommandState.Disabled;
    }
}
