using System.Globalization;
using System.Net;
using System.Text;
using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Regions;
using AspireRedis.Hosting.Health;
using AspireRedis.Hosting.Resources;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Hosting.Commands;

/// <summary>
/// The dashboard commands for regions: <c>status</c>, <c>switch</c>, <c>promote</c>, <c>failback</c>, <c>cut-link</c> and <c>heal-link</c>.
/// </summary>
internal static class RegionCommands
{
    private const string AcceptLoss = "accept-loss";
    private const string LostWrites = "file";

    public static void AddTo(IResourceBuilder<RedisRegionsResource> builder)
    {
        var regions = builder.Resource;
        builder
            .WithCommand("status", "Status", c => CommandState.ResultAsync(StatusAsync(regions, c)), new CommandOptions
            {
                Description = "Shows the active region, its epoch, and the standby's lag.",
                IconName = "Info",
                IsHighlighted = true,
                UpdateState = context => CommandState.When(!Shows(context, RegionProperty.Active, null)),
            })
            .WithCommand("switch", "Planned switch", c => CommandState.ResultAsync(SwitchAsync(regions, c)), new CommandOptions
            {
                Description = "Makes the standby active without losing writes. Writes pause for a moment.",
                IconName = "ArrowSwap",
                UpdateState = context => CommandState.When(CommandState.Is(context, RegionProperty.CanSwitch)),
            })
            .WithCommand("promote", "Promote", c => CommandState.ResultAsync(PromoteAsync(regions, c)), new CommandOptions
            {
                Description = "Makes the standby active after the active region was lost and its write permit has expired.",
                IconName = "ArrowUp",
                ConfirmationMessage = "Promote the standby? Writes that it has not received are lost, unless the lost region returns.",
                Arguments =
                [
                    new InteractionInput
                    {
                        Name = AcceptLoss, Label = "Promote even if the standby was not in sync", InputType = InputType.Boolean,
                        Value = "false",
                    },
                ],
                // A promotion would be rejected while a region holds the lease.
                UpdateState = context => CommandState.When(Shows(context, RegionProperty.Holder, "none")
                    && !Shows(context, RegionProperty.Active, "none")),
            })
            .WithCommand("failback", "Fail back", c => CommandState.ResultAsync(FailBackAsync(regions, c)), new CommandOptions
            {
                Description = "Turns a lost region that has returned into the standby. Writes that were never replicated are saved to a file first.",
                IconName = "ArrowUndo",
                ConfirmationMessage = "Overwrite the lost region? Afterwards, writes that were never replicated exist only in the file.",
                Arguments =
                [
                    new InteractionInput
                    {
                        Name = LostWrites, Label = "File for writes that were never replicated", InputType = InputType.Text,
                        Required = false, Placeholder = "Default: a new file in the AppHost's directory",
                    },
                ],
                UpdateState = context => CommandState.When(CommandState.Is(context, RegionProperty.CanFailBack)),
            })
            .WithCommand("cut-link", "Cut link", context => SetLinkAsync(regions, context, isCut: true), new CommandOptions
            {
                Description = "Interrupts the network between the regions.",
                IconName = "PlugDisconnected",
                UpdateState = context => CommandState.When(!CommandState.Is(context, RegionProperty.LinkCut)
                    && !Shows(context, RegionProperty.Active, null)),
            })
            .WithCommand("heal-link", "Heal link", context => SetLinkAsync(regions, context, isCut: false), new CommandOptions
            {
                Description = "Restores the network between the regions.",
                IconName = "PlugConnected",
                UpdateState = context => CommandState.When(CommandState.Is(context, RegionProperty.LinkCut)),
            });
    }

    private static async Task<ExecuteCommandResult> StatusAsync(RedisRegionsResource regions, ExecuteCommandContext context)
    {
        await using var looking = new RegionOperator(regions.OptionsFor(regions.ActiveRegion, linked: false));
        var status = await looking.StatusAsync(context.CancellationToken);
        var table = new StringBuilder(
            "| region | role | primary or main replica | servers | in sync | lag |\n|---|---|---|---:|---|---:|\n");
        foreach (var region in status.Regions)
        {
            table.Append(CultureInfo.InvariantCulture,
                $"| {region.Name} | {(region.IsActive ? "active" : "standby")} | {region.Head ?? "none"} | {region.ServersReached} of {region.Servers} | ")
                .Append(CultureInfo.InvariantCulture,
                    $"{(region.IsActive ? "" : region.IsInSync ? "yes" : "no")} | {(region.LagBytes is { } lag ? $"{lag} bytes" : "")} |\n");
        }
        var summary = string.Create(CultureInfo.InvariantCulture,
            $"{status.ActiveRegion ?? "No region"} is active, epoch {status.Epoch}. {status.LeaseHolder ?? "No region"} may accept writes. "
            + $"{status.WitnessesReady} of {status.Witnesses} witnesses are ready.");
        return CommandResults.Success(summary, $"{summary}\n\n{table}", CommandResultFormat.Markdown, displayImmediately: true);
    }

    private static async Task<ExecuteCommandResult> SwitchAsync(RedisRegionsResource regions, ExecuteCommandContext context)
    {
        var standby = await StandbyAsync(regions, context);
        await using var operation = Within(standby, regions, context);
        var result = await operation.SwitchAsync(standby, context.CancellationToken);
        return CommandResults.Success(string.Create(CultureInfo.InvariantCulture,
            $"{result.Region} is the active region, epoch {result.Epoch}. Writes were paused for {result.Held.TotalMilliseconds:0} ms."));
    }

    private static async Task<string> StandbyAsync(RedisRegionsResource regions, ExecuteCommandContext context)
    {
        await using var looking = new RegionOperator(regions.OptionsFor(regions.ActiveRegion, linked: false));
        return (await looking.StatusAsync(context.CancellationToken)).Regions.First(r => !r.IsActive).Name;
    }

    /// <summary>
    /// Returns an operator that connects from inside a region, because the other region or the link to it may be unavailable.
    /// </summary>
    private static RegionOperator Within(string region, RedisRegionsResource regions, ExecuteCommandContext context)
        => new(regions.OptionsFor(region, linked: true),
            logger: context.Services.GetRequiredService<ILoggerFactory>().CreateLogger<RegionOperator>());

    private static async Task<ExecuteCommandResult> PromoteAsync(RedisRegionsResource regions, ExecuteCommandContext context)
    {
        var standby = await StandbyAsync(regions, context);
        await using var operation = Within(standby, regions, context);
        var result = await operation.PromoteAsync(standby,
            context.Arguments.TryGetByName(AcceptLoss, out var accept) && string.Equals(accept.Value, "true", StringComparison.OrdinalIgnoreCase),
            context.CancellationToken);
        return CommandResults.Success(string.Create(CultureInfo.InvariantCulture,
            $"{result.Region} is the active region, epoch {result.Epoch}. "
            + $"{EndPointCollection.ToString(result.Primary)} accepted writes after {result.Duration.TotalMilliseconds:0} ms."));
    }

    private static async Task<ExecuteCommandResult> FailBackAsync(RedisRegionsResource regions, ExecuteCommandContext context)
    {
        var lost = await StandbyAsync(regions, context);
        var file = context.Arguments.TryGetByName(LostWrites, out var named) && !string.IsNullOrWhiteSpace(named.Value) ? named.Value
            // The file name contains the time, so that a later failback does not overwrite the file.
            : Path.Combine(context.Services.GetRequiredService<IHostEnvironment>().ContentRootPath,
                string.Create(CultureInfo.InvariantCulture, $"lost-writes-{lost}-{DateTime.UtcNow:yyyyMMdd-HHmmss}.ndjson"));
        await using var operation = Within(lost, regions, context);
        var copy = Directory.CreateTempSubdirectory("aspireredis-aof-").FullName;
        try
        {
            var result = await operation.FailbackAsync(lost, file, FilesAsync, context.CancellationToken);
            return CommandResults.Success(string.Create(CultureInfo.InvariantCulture,
                $"{result.Region} is a standby again. {result.Writes} writes that were never replicated are in {result.File}."));
        }
        finally
        {
            Directory.Delete(copy, recursive: true);
        }

        Task<string> FilesAsync(EndPoint server, string directory, CancellationToken cancellationToken)
        {
            var deployment = lost == regions.ActiveRegion ? regions.Active : regions.Standby;
            var node = deployment.Nodes.First(n => $"{deployment.NodeOf(n).Address}" == EndPointCollection.ToString(server));
            return deployment.Runtime.FilesAsync(deployment.States.InstanceOf(node) ?? "", directory, copy, cancellationToken);
        }
    }

    private static async Task<ExecuteCommandResult> SetLinkAsync(RedisRegionsResource regions, ExecuteCommandContext context, bool isCut)
    {
        if (isCut)
        {
            regions.Link.Cut();
        }
        else
        {
            regions.Link.Heal();
        }
        // Publishes the change immediately. Otherwise, the dashboard would enable the opposite command up to a second later.
        await context.Services.GetRequiredService<ResourceNotificationService>()
            .PublishUpdateAsync(regions, snapshot => snapshot.With(ShownProperty.Flag(RegionProperty.LinkCut, "Link cut", isCut)));
        return CommandResults.Success(isCut ? "The link is cut." : "The link is restored.");
    }

    /// <summary>
    /// Returns true if the resource shows the property with this value. With null, returns true if it does not show the property.
    /// </summary>
    private static bool Shows(UpdateCommandStateContext context, string property, string? value)
        => context.ResourceSnapshot.Properties.FirstOrDefault(p => p.Name == property)?.Value as string == value;
}
