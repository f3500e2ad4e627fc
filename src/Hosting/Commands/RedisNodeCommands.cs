using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Hosting.Resources;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Hosting.Commands;

/// <summary>
/// The dashboard commands that cause or end faults in a single node: <c>crash</c>, <c>freeze</c>, <c>unfreeze</c>, <c>cut-off</c> and
/// <c>reconnect</c>.
/// </summary>
internal static class RedisNodeCommands
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(30);

    public static void AddTo(IResourceBuilder<IRedisNodeResource> builder)
    {
        var node = builder.Resource;
        builder
            .WithCommand("crash", "Crash", context => RunAsync(node, context, CrashAsync), new CommandOptions
            {
                Description = "Kills the node, as kill -9 does. Use Start to bring it back.",
                IconName = "Flash",
                ConfirmationMessage = $"Kill {node.Name}? If it is the primary, writes fail until a replica has taken over.",
                UpdateState = context => CommandState.When(CommandState.IsRunning(context)),
            })
            .WithCommand("freeze", "Freeze", context => RunAsync(node, context, FreezeAsync), new CommandOptions
            {
                Description = "Pauses the node, as if its machine had frozen. It keeps its connections but does not respond.",
                IconName = "Pause",
                UpdateState = context => CommandState.When(CommandState.IsRunning(context)
                    && !CommandState.Is(context, ShownProperty.Frozen)),
            })
            .WithCommand("unfreeze", "Unfreeze", context => RunAsync(node, context, UnfreezeAsync), new CommandOptions
            {
                Description = "Resumes the node.",
                IconName = "Play",
                UpdateState = context => CommandState.When(CommandState.IsRunning(context)
                    && CommandState.Is(context, ShownProperty.Frozen)),
            });
        if (node.FirstRole is RedisRole.Primary or RedisRole.Replica)
        {
            builder
                .WithCommand("cut-off", "Cut off", context => RunAsync(node, context, CutOffAsync), new CommandOptions
                {
                    Description = "Disconnects the replica from its primary until you use Reconnect. It stays a replica and falls behind.",
                    IconName = "PlugDisconnected",
                    UpdateState = context => CommandState.When(
                        IsAnswering(context) && CommandState.Has(context, ShownProperty.Role, "replica")
                        && !CommandState.Is(context, ShownProperty.CutOff)),
                })
                .WithCommand("reconnect", "Reconnect", context => RunAsync(node, context, ReconnectAsync), new CommandOptions
                {
                    Description = "Connects the replica to its primary again. It then catches up.",
                    IconName = "PlugConnected",
                    UpdateState = context => CommandState.When(IsAnswering(context) && CommandState.Is(context, ShownProperty.CutOff)),
                });
        }
    }

    public static async Task<string> CrashAsync(IRedisNodeResource node, string instance, ExecuteCommandContext context)
    {
        var role = RoleOf(node);
        await node.Deployment.Runtime.KillAsync(instance, context.CancellationToken);
        await context.Services.GetRequiredService<ResourceNotificationService>()
            .WaitForResourceAsync(node.Name, e => !NodeStates.IsThere(e.Snapshot), context.CancellationToken)
            .WaitAsync(s_bound, context.CancellationToken);
        return $"{node.Name} was killed; it was {role}.";
    }

    /// <summary>Runs a command on a node's current process or container. The command returns the message for the user.</summary>
    public static Task<ExecuteCommandResult> RunAsync(
        IRedisNodeResource node, ExecuteCommandContext context,
        Func<IRedisNodeResource, string, ExecuteCommandContext, Task<string>> command)
    {
        return CommandState.ResultAsync(RunOnInstanceAsync());

        async Task<ExecuteCommandResult> RunOnInstanceAsync() => node.Deployment.States.InstanceOf(node) is { } instance
            ? CommandResults.Success(await command(node, instance, context))
            : CommandResults.Failure($"{node.Name} is not running. Start it first.");
    }

    private static async Task<string> FreezeAsync(IRedisNodeResource node, string instance, ExecuteCommandContext context)
    {
        await node.Deployment.Runtime.FreezeAsync(instance, context.CancellationToken);
        node.Deployment.States.Frozen(node, instance);
        await PublishAsync(node, context, ShownProperty.Flag(ShownProperty.Frozen, "Frozen", true));
        return $"{node.Name}, {RoleOf(node)}, is frozen.";
    }

    private static async Task<string> UnfreezeAsync(IRedisNodeResource node, string instance, ExecuteCommandContext context)
    {
        await node.Deployment.Runtime.UnfreezeAsync(instance, context.CancellationToken);
        node.Deployment.States.Unfrozen(node);
        await PublishAsync(node, context, ShownProperty.Flag(ShownProperty.Frozen, "Frozen", false));
        return $"{node.Name} is running again.";
    }

    // REPLICAOF NO ONE would turn the replica into a second primary that accepts writes. With a wrong password, the primary only rejects
    // the replica, even if the primary itself has no password.
    private static async Task<string> CutOffAsync(IRedisNodeResource node, string instance, ExecuteCommandContext context)
    {
        // Stores the current password, because it depends on the server that the replica replicates from.
        var password = (object?[])(await SendAsync(node, context, "CONFIG", "GET", "masterauth"))!;
        await SendAsync(node, context, "CONFIG", "SET", "masterauth", $"cut-off-{Guid.NewGuid():N}");
        await SendAsync(node, context, "CLIENT", "KILL", "TYPE", "master");
        node.Deployment.States.CutOff(node, password is [_, string former] ? former : "");
        await PublishAsync(node, context, ShownProperty.Flag(ShownProperty.CutOff, "Cut off", true));
        return $"{node.Name} is cut off from its primary.";
    }

    private static async Task<string> ReconnectAsync(IRedisNodeResource node, string instance, ExecuteCommandContext context)
    {
        await SendAsync(node, context, "CONFIG", "SET", "masterauth", node.Deployment.States.PasswordOf(node));
        node.Deployment.States.Reconnected(node);
        await PublishAsync(node, context, ShownProperty.Flag(ShownProperty.CutOff, "Cut off", false));
        return $"{node.Name} can connect to its primary again.";
    }

    private static bool IsAnswering(UpdateCommandStateContext context) => CommandState.IsRunning(context)
        && !CommandState.Is(context, ShownProperty.Frozen);

    private static string RoleOf(IRedisNodeResource node)
        => node.Deployment.States.SnapshotOf(node)?.Properties.FirstOrDefault(p => p.Name == ShownProperty.Role)?.Value switch
        {
            "primary" => "the primary",
            string role => $"a {role}",
            _ => "in an unknown role",
        };

    // Publishes the change immediately. Otherwise, the dashboard would enable the dependent commands up to a second later.
    private static Task PublishAsync(IRedisNodeResource node, ExecuteCommandContext context, ResourcePropertySnapshot flag)
        => context.Services.GetRequiredService<ResourceNotificationService>().PublishUpdateAsync(node, snapshot => snapshot.With(flag));

    private static Task<object?> SendAsync(IRedisNodeResource node, ExecuteCommandContext context, params object[] command)
        => node.Deployment.Probe.ExecuteAsync(node.Deployment.NodeOf(node), context.CancellationToken, command);
}
