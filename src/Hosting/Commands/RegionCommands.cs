using System.Net;
using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Hosting.Health;
using AspireRedis.Hosting.Resources;
using AspireRedis.Regions;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Hosting.Commands;

/// <summary>
/// The dashboard commands for regions: <c>status</c>, <c>switch</c>, <c>promote</c>, <c>failback</c>, <c>cut-link</c> and <c>heal-link</c>.
/// </summary>
internal static class RegionCommands
{
    private const string AcceptLossArgument = "accept-loss";
    private const string FileArgument = "file";

    public static void AddTo(IResourceBuilder<RedisRegionsResource> builder)
    {
        builder.AddCommand("status", "Status", StatusAsync, HasStatus, new()
        {
            Description = "Shows the active region, its epoch, and the standby's lag.",
            IconName = "Info",
            IsHighlighted = true,
        });
        builder.AddCommand("switch", "Planned switch", SwitchAsync, HasFlag(RegionProperty.CanSwitch), new()
        {
            Description = "Makes the standby active without losing writes. Writes pause for a moment.",
            IconName = "ArrowSwap",
        });
        builder.AddCommand("promote", "Promote", PromoteAsync, CanPromote, new()
        {
            Description = "Makes the standby active after the active region was lost and its write permit has expired.",
            IconName = "ArrowUp",
            ConfirmationMessage =
                "Promote the standby? Writes that it has not received are lost, unless the lost region returns.",
            Arguments =
            [
                new InteractionInput
                {
                    Name = AcceptLossArgument,
                    Label = "Promote even if the standby was not in sync",
                    InputType = InputType.Boolean,
                    Value = "false",
                },
            ],
        });
        builder.AddCommand("failback", "Fail back", FailBackAsync, HasFlag(RegionProperty.CanFailBack), new()
        {
            Description = "Turns a lost region that has returned into the standby. "
                + "Writes that were never replicated are saved to a file first.",
            IconName = "ArrowUndo",
            ConfirmationMessage =
                "Overwrite the lost region? Afterwards, writes that were never replicated exist only in the file.",
            Arguments =
            [
                new InteractionInput
                {
                    Name = FileArgument,
                    Label = "File for writes that were never replicated",
                    InputType = InputType.Text,
                    Placeholder = "Default: a new file in the AppHost's directory",
                },
            ],
        });
        builder.AddCommand("cut-link", "Cut link", CutLinkAsync, CanCutLink, new()
        {
            Description = "Interrupts the network between the regions.",
            IconName = "PlugDisconnected",
        });
        builder.AddCommand("heal-link", "Heal link", HealLinkAsync, HasFlag(RegionProperty.LinkCut), new()
        {
            Description = "Restores the network between the regions.",
            IconName = "PlugConnected",
        });
    }

    private static Func<CustomResourceSnapshot, bool> HasFlag(string name) => snapshot => snapshot.Find(name) is true;

    private static bool HasStatus(CustomResourceSnapshot snapshot) => snapshot.Find(RegionProperty.Active) is not null;

    // No region can be promoted while one still holds the lease that allows it to accept writes.
    private static bool CanPromote(CustomResourceSnapshot snapshot)
        => snapshot.Find(RegionProperty.Holder) is "none" && snapshot.Find(RegionProperty.Active) is not "none";

    private static bool CanCutLink(CustomResourceSnapshot snapshot)
        => HasStatus(snapshot) && snapshot.Find(RegionProperty.LinkCut) is not true;

    private static async Task<ExecuteCommandResult> StatusAsync(
        RedisRegionsResource regions,
        ExecuteCommandContext context)
    {
        var status = await ReadStatusAsync(regions, context);
        var summary = $"{status.ActiveRegion ?? "No region"} is active, epoch {status.Epoch}.";
        return CommandResults.Success(summary, RegionText.Of(status), CommandResultFormat.Text, displayImmediately: true);
    }

    private static async Task<ExecuteCommandResult> SwitchAsync(
        RedisRegionsResource regions,
        ExecuteCommandContext context)
    {
        var standby = (await ReadStatusAsync(regions, context)).Standby.Name;
        await using var regionOperator = OperatorIn(standby, regions, context);
        var result = await regionOperator.SwitchAsync(standby, context.CancellationToken);
        return CommandResults.Success(RegionText.Of(result));
    }

    private static async Task<ExecuteCommandResult> PromoteAsync(
        RedisRegionsResource regions,
        ExecuteCommandContext context)
    {
        var acceptLoss = context.Arguments.TryGetByName(AcceptLossArgument, out var argument)
            && string.Equals(argument.Value, "true", StringComparison.OrdinalIgnoreCase);
        var standby = (await ReadStatusAsync(regions, context)).Standby.Name;
        await using var regionOperator = OperatorIn(standby, regions, context);
        var result = await regionOperator.PromoteAsync(standby, acceptLoss, context.CancellationToken);
        return CommandResults.Success(RegionText.Of(result));
    }

    private static async Task<ExecuteCommandResult> FailBackAsync(
        RedisRegionsResource regions,
        ExecuteCommandContext context)
    {
        var lost = (await ReadStatusAsync(regions, context)).Standby.Name;
        var file = FileForLostWrites(lost, context);
        await using var regionOperator = OperatorIn(lost, regions, context);
        var copy = Directory.CreateTempSubdirectory("aspireredis-aof-").FullName;
        try
        {
            var result = await regionOperator.FailbackAsync(lost, file, LocateFilesAsync, context.CancellationToken);
            return CommandResults.Success(RegionText.Of(result));
        }
        finally
        {
            Directory.Delete(copy, recursive: true);
        }

        Task<string> LocateFilesAsync(EndPoint server, string directory, CancellationToken cancellationToken)
        {
            var deployment = lost == regions.ActiveRegion ? regions.Active : regions.Standby;
            var node = deployment.ResourceOf(deployment.Layout.NodeAt(server)!);
            var instance = node.State().Instance ?? "";
            return deployment.Runtime.FilesAsync(instance, directory, copy, cancellationToken);
        }
    }

    private static string FileForLostWrites(string region, ExecuteCommandContext context)
    {
        if (context.Arguments.TryGetByName(FileArgument, out var file) && !string.IsNullOrWhiteSpace(file.Value))
        {
            return file.Value;
        }

        // The file name contains the time, so that a later failback does not overwrite the file.
        var name = $"lost-writes-{region}-{DateTime.UtcNow:yyyyMMdd-HHmmss}.ndjson";
        return Path.Combine(context.Get<IHostEnvironment>().ContentRootPath, name);
    }

    private static async Task<ExecuteCommandResult> CutLinkAsync(
        RedisRegionsResource regions,
        ExecuteCommandContext context)
    {
        regions.Link.Cut();
        await context.PublishAsync(regions, RegionProperty.LinkCutFlag(true));
        return CommandResults.Success("The link is cut.");
    }

    private static async Task<ExecuteCommandResult> HealLinkAsync(
        RedisRegionsResource regions,
        ExecuteCommandContext context)
    {
        regions.Link.Heal();
        await context.PublishAsync(regions, RegionProperty.LinkCutFlag(false));
        return CommandResults.Success("The link is restored.");
    }

    private static async Task<RegionStatus> ReadStatusAsync(RedisRegionsResource regions, ExecuteCommandContext context)
    {
        await using var regionOperator = new RegionOperator(regions.OptionsFor(regions.ActiveRegion, linked: false));
        return await regionOperator.StatusAsync(context.CancellationToken);
    }

    /// <summary>
    /// Returns an operator that connects from inside a region, because the other region or the link to it may be unavailable.
    /// </summary>
    private static RegionOperator OperatorIn(string region, RedisRegionsResource regions, ExecuteCommandContext context)
        => new(regions.OptionsFor(region, linked: true), logger: context.Get<ILogger<RegionOperator>>());
}
