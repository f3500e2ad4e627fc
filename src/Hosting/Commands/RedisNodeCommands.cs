using Aspire.Hosting.ApplicationModel;
using AspireRedis.Coordination.Connection;
using AspireRedis.Hosting.Resources;

namespace AspireRedis.Hosting.Commands;

/// <summary>
/// The dashboard commands that cause or end faults in a single node: <c>crash</c>, <c>freeze</c>, <c>unfreeze</c>, <c>cut-off</c> and
/// <c>reconnect</c>.
/// </summary>
internal static class RedisNodeCommands
{
    public static void AddTo(IResourceBuilder<IRedisNodeResource> builder)
    {
        builder.AddCommand("crash", "Crash", CrashAsync, DashboardProperty.IsRunning, new()
        {
            Description = "Kills the node, as kill -9 does. Use Start to bring it back.",
            IconName = "Flash",
            ConfirmationMessage =
                $"Kill {builder.Resource.Name}? If it is the primary, writes fail until a replica has taken over.",
        });
        builder.AddCommand("freeze", "Freeze", FreezeAsync, IsResponding, new()
        {
            Description =
                "Pauses the node, as if its machine had frozen. It keeps its connections but does not respond.",
            IconName = "Pause",
        });
        builder.AddCommand("unfreeze", "Unfreeze", UnfreezeAsync, IsFrozen, new()
        {
            Description = "Resumes the node.",
            IconName = "Play",
        });
        if (builder.Resource.FirstRole is not (RedisRole.Primary or RedisRole.Replica))
        {
            return;
        }

        builder.AddCommand("cut-off", "Cut off", CutOffAsync, CanCutOff, new()
        {
            Description = "Disconnects the replica from its primary until you use Reconnect. "
                + "It stays a replica and falls behind.",
            IconName = "PlugDisconnected",
        });
        builder.AddCommand("reconnect", "Reconnect", ReconnectAsync, CanReconnect, new()
        {
            Description = "Connects the replica to its primary again. It then catches up.",
            IconName = "PlugConnected",
        });
    }

    public static async Task<ExecuteCommandResult> CrashAsync(IRedisNodeResource node, ExecuteCommandContext context)
    {
        var role = RoleOf(node);
        await node.Deployment.Runtime.KillAsync(InstanceOf(node), context.CancellationToken);
        await context.WaitUntilAsync(node, snapshot => !snapshot.IsRunning());
        return CommandResults.Success($"{node.Name} was killed; it was {role}.");
    }

    private static async Task<ExecuteCommandResult> FreezeAsync(IRedisNodeResource node, ExecuteCommandContext context)
    {
        var instance = InstanceOf(node);
        await node.Deployment.Runtime.FreezeAsync(instance, context.CancellationToken);
        node.State().FrozenInstance = instance;
        await context.PublishAsync(node, DashboardProperty.FrozenFlag(true));
        return CommandResults.Success($"{node.Name}, {RoleOf(node)}, is frozen.");
    }

    private static async Task<ExecuteCommandResult> UnfreezeAsync(
        IRedisNodeResource node,
        ExecuteCommandContext context)
    {
        await node.Deployment.Runtime.UnfreezeAsync(InstanceOf(node), context.CancellationToken);
        node.State().FrozenInstance = null;
        await context.PublishAsync(node, DashboardProperty.FrozenFlag(false));
        return CommandResults.Success($"{node.Name} is running again.");
    }

    // REPLICAOF NO ONE would turn the replica into a second primary that accepts writes. With a wrong password, the primary only rejects
    // the replica, even if the primary itself has no password.
    private static async Task<ExecuteCommandResult> CutOffAsync(IRedisNodeResource node, ExecuteCommandContext context)
    {
        // Stores the current password, because it depends on the server that the replica replicates from.
        var setting = await SendAsync(node, context, "CONFIG", "GET", "masterauth");
        await SendAsync(node, context, "CONFIG", "SET", "masterauth", $"cut-off-{Guid.NewGuid():N}");
        await SendAsync(node, context, "CLIENT", "KILL", "TYPE", "master");
        node.State().PasswordBeforeCutOff ??= NodeFields.OfReply(setting)["masterauth"];
        await context.PublishAsync(node, DashboardProperty.CutOffFlag(true));
        return CommandResults.Success($"{node.Name} is cut off from its primary.");
    }

    private static async Task<ExecuteCommandResult> ReconnectAsync(
        IRedisNodeResource node,
        ExecuteCommandContext context)
    {
        await SendAsync(node, context, "CONFIG", "SET", "masterauth", node.State().PasswordBeforeCutOff ?? "");
        node.State().PasswordBeforeCutOff = null;
        await context.PublishAsync(node, DashboardProperty.CutOffFlag(false));
        return CommandResults.Success($"{node.Name} can connect to its primary again.");
    }

    private static bool IsFrozen(CustomResourceSnapshot node)
        => node.IsRunning() && node.Find(DashboardProperty.Frozen) is true;

    private static bool IsResponding(CustomResourceSnapshot node) => node.IsRunning() && !IsFrozen(node);

    private static bool CanCutOff(CustomResourceSnapshot node)
        => IsResponding(node) && node.Find(DashboardProperty.Role) is "replica" && !CanReconnect(node);

    private static bool CanReconnect(CustomResourceSnapshot node)
        => IsResponding(node) && node.Find(DashboardProperty.CutOff) is true;

    private static string InstanceOf(IRedisNodeResource node)
        => node.State().Instance
            ?? throw new InvalidOperationException($"{node.Name} is not running. Start it first.");

    private static string RoleOf(IRedisNodeResource node)
        => node.State().Snapshot?.Find(DashboardProperty.Role) switch
        {
            "primary" => "the primary",
            string role => $"a {role}",
            _ => "in an unknown role",
        };

    private static Task<object?> SendAsync(
        IRedisNodeResource node,
        ExecuteCommandContext context,
        params object[] command)
        => node.Deployment.Probe.ExecuteAsync(node.Deployment.NodeOf(node), context.CancellationToken, command);
}
