using System.Globalization;
using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Coordination.Connection;
using AspireRedis.Hosting.Resources;
using AspireRedis.Topology;

namespace AspireRedis.Hosting.Commands;

/// <summary>The dashboard commands for a cluster: <c>crash-primary</c> and <c>switchover</c>.</summary>
internal static class RedisClusterCommands
{
    private const string ShardArgument = "shard";

    public static void AddTo(IResourceBuilder<RedisClusterResource> builder)
    {
        var cluster = builder.Resource;
        builder.AddCommand("crash-primary", "Crash primary", CrashPrimaryAsync, DashboardProperty.IsRunning, new()
        {
            Description = "Kills the primary of a shard, as kill -9 does. The other primaries promote its replica.",
            IconName = "Flash",
            IsHighlighted = true,
            ConfirmationMessage =
                "Kill the primary of the shard? Writes to the shard fail until its replica has taken over.",
            Arguments = [CreateShardInput()],
            ValidateArguments = Validate,
        });
        builder.AddCommand("switchover", "Planned switchover", SwitchOverAsync, CanSwitchOver, new()
        {
            Description =
                "Promotes a replica of a shard without losing writes. Writes to the shard pause for a moment.",
            IconName = "ArrowSwap",
            Arguments = [CreateShardInput()],
            ValidateArguments = Validate,
        });

        bool CanSwitchOver(CustomResourceSnapshot snapshot)
            => snapshot.IsRunning() && cluster.Options.ReplicasPerPrimary > 0;

        Task Validate(InputsDialogValidationContext context)
        {
            foreach (var input in context.Inputs)
            {
                var isNumber = int.TryParse(input.Value, NumberStyles.None, CultureInfo.InvariantCulture, out var n);
                if (!isNumber || n < 1 || n > cluster.Shards)
                {
                    context.AddValidationError(input, $"{input.Label} must be a number from 1 to {cluster.Shards}.");
                }
            }

            return Task.CompletedTask;
        }
    }

    private static InteractionInput CreateShardInput() => new()
    {
        Name = ShardArgument,
        Label = "Shard",
        InputType = InputType.Number,
        Required = true,
        Value = "1",
    };

    private static async Task<ExecuteCommandResult> CrashPrimaryAsync(
        RedisClusterResource cluster,
        ExecuteCommandContext context)
    {
        var shard = await ReadShardAsync(cluster, context);
        return await RedisNodeCommands.CrashAsync(cluster.ResourceOf(shard.Primary), context);
    }

    private static async Task<ExecuteCommandResult> SwitchOverAsync(
        RedisClusterResource cluster,
        ExecuteCommandContext context)
    {
        var shard = await ReadShardAsync(cluster, context);
        if (shard.Slots.Count == 0)
        {
            return CommandResults.Failure(
                $"The shard of {shard.Primary.Name} has no slots, so it needs no switchover. Choose another shard.");
        }

        var key = KeySlot.AnyKey(shard.Slots.ToHashSet().Contains);
        return await SwitchoverCommand.RunAsync(cluster, context, (switchover, token) => switchover.RunForShardAsync(key, token));
    }

    /// <summary>Returns the shard that the command's argument names.</summary>
    /// <exception cref="InvalidOperationException">No primary in the shard responds.</exception>
    private static async Task<Shard> ReadShardAsync(RedisClusterResource cluster, ExecuteCommandContext context)
    {
        var number = int.Parse(context.Arguments[ShardArgument].Value!, CultureInfo.InvariantCulture);
        var reports = await cluster.Probe.ReportAsync(context.CancellationToken);
        var primary = RedisClusterControl.PrimaryOf($"shard-{number}", reports)
            ?? throw new InvalidOperationException(
                $"shard-{number} has no primary that responds. Wait for a failover, or start the shard's nodes.");
        var slots = reports[primary]!.Slots!.SelectMany(range => Enumerable.Range(range.First, range.Count));
        return new Shard(primary, [.. slots]);
    }

    /// <summary>The current primary of a shard, and its slots.</summary>
    private sealed record Shard(RedisNode Primary, List<int> Slots);
}
