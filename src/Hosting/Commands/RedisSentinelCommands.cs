using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Coordination;
using AspireRedis.Hosting.Resources;

namespace AspireRedis.Hosting.Commands;

/// <summary>The dashboard commands for the current primary: <c>crash-primary</c> and <c>switchover</c>.</summary>
internal static class RedisSentinelCommands
{
    public static void AddTo(IResourceBuilder<RedisSentinelResource> builder)
    {
        var deployment = builder.Resource;
        builder
            .WithCommand("crash-primary", "Crash primary", c => CommandState.ResultAsync(CrashPrimaryAsync(deployment, c)), new()
            {
                Description = "Kills the primary, as kill -9 does. The Sentinels promote a replica.",
                IconName = "Flash",
                IsHighlighted = true,
                ConfirmationMessage = "Kill the primary? Writes fail until a replica has taken over.",
                UpdateState = context => CommandState.When(HasPrimary(context)),
            })
            .WithCommand("switchover", "Planned switchover", c => CommandState.ResultAsync(SwitchOverAsync(deployment, c)), new()
            {
                Description = "Promotes a replica without losing writes. Writes pause for a moment. The old primary becomes a replica.",
                IconName = "ArrowSwap",
                UpdateState = context => CommandState.When(HasPrimary(context) && deployment.Options is { Sentinels: > 0, Replicas: > 0 }),
            });
    }

    private static async Task<ExecuteCommandResult> CrashPrimaryAsync(RedisSentinelResource deployment, ExecuteCommandContext context)
    {
        var primary = await deployment.Probe.CurrentPrimaryAsync(context.CancellationToken);
        var node = deployment.ResourceOf(primary);
        return await RedisNodeCommands.RunAsync(node, context, RedisNodeCommands.CrashAsync);
    }

    private static async Task<ExecuteCommandResult> SwitchOverAsync(RedisSentinelResource deployment, ExecuteCommandContext context)
    {
        var options = await SwitchoverCommand.OptionsAsync(deployment, context.CancellationToken);
        var result = await new PlannedSwitchover(options, SwitchoverCommand.LoggerOf<PlannedSwitchover>(context))
            .RunAsync(cancellationToken: context.CancellationToken);
        return await SwitchoverCommand.SucceededAsync(
            deployment, result, (snapshot, primary) => Primary(snapshot) == primary, context);
    }

    private static string? Primary(CustomResourceSnapshot snapshot)
        => snapshot.Properties.FirstOrDefault(p => p.Name == ShownProperty.Primary)?.Value as string;

    private static bool HasPrimary(UpdateCommandStateContext context)
        => CommandState.IsRunning(context) && Primary(context.ResourceSnapshot) is { Length: > 0 } primary
        && !primary.StartsWith("none", StringComparison.Ordinal);
}
