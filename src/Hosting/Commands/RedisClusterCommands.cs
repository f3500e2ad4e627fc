using System.Globalization;
using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Coordination.Connection;
using AspireRedis.Hosting.Resources;
using AspireRedis.Topology;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Hosting.Commands;

/// <summary>
/// The dashboard commands for a cluster: <c>crash-primary</c>, <c>switchover</c>, <c>move-slots</c>, <c>add-shard</c> and
/// <c>remove-shard</c>.
/// </summary>
internal static class RedisClusterCommands
{
    private const string ShardArgument = "shard";
    private const string FromArgument = "from";
    private const string ToArgument = "to";
    private const string CountArgument = "count";
    private const int MinPrimaries = 3;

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
            Arguments = [CreateNumberInput(ShardArgument, "Shard", "1")],
            ValidateArguments = Validate,
        });
        builder.AddCommand("switchover", "Planned switchover", SwitchOverAsync, CanSwitchOver, new()
        {
            Description =
                "Promotes a replica of a shard without losing writes. Writes to the shard pause for a moment.",
            IconName = "ArrowSwap",
            Arguments = [CreateNumberInput(ShardArgument, "Shard", "1")],
            ValidateArguments = Validate,
        });
        builder.AddCommand("move-slots", "Move slots", MoveSlotsAsync, DashboardProperty.IsRunning, new()
        {
            Description = "Moves slots and their keys from one shard to another. Services continue to work.",
            IconName = "ArrowRight",
            Arguments =
            [
                CreateNumberInput(FromArgument, "From shard", "1"),
                CreateNumberInput(ToArgument, "To shard", "2"),
                CreateNumberInput(CountArgument, "Slots", "100"),
            ],
            ValidateArguments = Validate,
        });
        builder.AddCommand("add-shard", "Add shard", AddShardAsync, DashboardProperty.IsRunning, new()
        {
            Description =
                "Moves slots and their keys from all shards to a shard without slots. Services continue to work.",
            IconName = "Add",
        });
        builder.AddCommand("remove-shard", "Remove shard", RemoveShardAsync, DashboardProperty.IsRunning, new()
        {
            Description = "Moves a shard's slots and keys to the other shards. Services continue to work. "
                + "You can then stop the shard's nodes.",
            IconName = "Subtract",
            ConfirmationMessage = "Move all slots of the shard to the other shards?",
            Arguments = [CreateNumberInput(ShardArgument, "Shard", "3")],
            ValidateArguments = Validate,
        });

        bool CanSwitchOver(CustomResourceSnapshot snapshot)
            => snapshot.IsRunning() && cluster.Options.ReplicasPerPrimary > 0;

        Task Validate(InputsDialogValidationContext context)
        {
            foreach (var input in context.Inputs)
            {
                var max = input.Name == CountArgument ? RedisClusterTopology.SlotCount : cluster.Shards;
                var isNumber = int.TryParse(input.Value, NumberStyles.None, CultureInfo.InvariantCulture, out var n);
                if (!isNumber || n < 1 || n > max)
                {
                    context.AddValidationError(input, $"{input.Label} must be a number from 1 to {max}.");
                }
            }

            return Task.CompletedTask;
        }
    }

    private static InteractionInput CreateNumberInput(string name, string label, string value) => new()
    {
        Name = name,
        Label = label,
        InputType = InputType.Number,
        Required = true,
        Value = value,
    };

    private static async Task<ExecuteCommandResult> CrashPrimaryAsync(
        RedisClusterResource cluster,
        ExecuteCommandContext context)
    {
        var shard = await ReadShardAsync(cluster, context, ShardArgument);
        return await RedisNodeCommands.CrashAsync(cluster.ResourceOf(shard.Primary), context);
    }

    private static async Task<ExecuteCommandResult> SwitchOverAsync(
        RedisClusterResource cluster,
        ExecuteCommandContext context)
    {
        var shard = await ReadShardAsync(cluster, context, ShardArgument);
        if (shard.Slots.Count == 0)
        {
            return CommandResults.Failure(
                $"The shard of {shard.Primary.Name} has no slots, so it needs no switchover. Choose another shard.");
        }

        var key = KeySlot.AnyKey(shard.Slots.ToHashSet().Contains);
        return await SwitchoverCommand.RunAsync(cluster, context, (switchover, token) => switchover.RunForShardAsync(key, token));
    }

    private static async Task<ExecuteCommandResult> MoveSlotsAsync(
        RedisClusterResource cluster,
        ExecuteCommandContext context)
    {
        var from = await ReadShardAsync(cluster, context, FromArgument);
        var to = await ReadShardAsync(cluster, context, ToArgument);
        if (from.Primary == to.Primary)
        {
            return CommandResults.Failure("You selected the same shard twice. Choose two different shards.");
        }

        var moves = from.Slots
            .Take(NumberOf(context, CountArgument))
            .Select(slot => (slot, from.Primary, to.Primary));
        var moved = await MoveAsync(cluster, context, moves);
        return CommandResults.Success(
            $"{moved} slots moved from {cluster.GetResourceName(from.Primary)} to {cluster.GetResourceName(to.Primary)}.");
    }

    private static async Task<ExecuteCommandResult> AddShardAsync(
        RedisClusterResource cluster,
        ExecuteCommandContext context)
    {
        var shards = await ReadShardsAsync(cluster, context);
        if (shards.Find(s => s.Slots.Count == 0) is not { } target)
        {
            return CommandResults.Failure(
                "All shards already have slots. Set SpareShards with WithCluster in the AppHost, and restart it.");
        }

        // Takes the surplus slots from each shard in turn, so that the load stays balanced even if the operation is interrupted.
        var slotsPerShard = RedisClusterTopology.SlotCount / (shards.Count(s => s.Slots.Count > 0) + 1);
        var moves =
            from source in shards
            from surplus in source.Slots.Skip(slotsPerShard).Index()
            orderby surplus.Index
            select (surplus.Item, source.Primary, target.Primary);
        var moved = await MoveAsync(cluster, context, moves.Take(slotsPerShard));
        return CommandResults.Success($"{moved} slots moved to {cluster.GetResourceName(target.Primary)}.");
    }

    private static async Task<ExecuteCommandResult> RemoveShardAsync(
        RedisClusterResource cluster,
        ExecuteCommandContext context)
    {
        var shards = await ReadShardsAsync(cluster, context);
        var source = shards[NumberOf(context, ShardArgument) - 1];
        if (source.Slots.Count == 0)
        {
            return CommandResults.Failure($"The shard of {source.Primary.Name} already has no slots.");
        }

        var targets = shards.FindAll(s => s != source && s.Slots.Count > 0);
        if (targets.Count < MinPrimaries)
        {
            return CommandResults.Failure(
                "At least three primaries need slots, because a majority of them must agree to a failover.");
        }

        var moves = source.Slots.Select((slot, i) => (slot, source.Primary, targets[i % targets.Count].Primary));
        var moved = await MoveAsync(cluster, context, moves);
        return CommandResults.Success(
            $"{moved} slots moved from {cluster.GetResourceName(source.Primary)} to {targets.Count} other shards. "
            + "You can now stop its nodes.");
    }

    private static Task<int> MoveAsync(
        RedisClusterResource cluster,
        ExecuteCommandContext context,
        IEnumerable<(int, RedisNode, RedisNode)> moves)
        => cluster.Probe.MoveSlotsAsync(
            moves,
            moved => context.Logger.LogInformation("Moved {Moved} slots so far.", moved),
            context.CancellationToken);

    /// <exception cref="InvalidOperationException">One of the shards has no primary that responds.</exception>
    private static async Task<List<Shard>> ReadShardsAsync(RedisClusterResource cluster, ExecuteCommandContext context)
    {
        var reports = await cluster.Probe.ReportAsync(context.CancellationToken);
        return [.. Enumerable.Range(1, cluster.Shards).Select(number => ShardOf(number, reports))];
    }

    /// <summary>Returns the shard that a command argument names.</summary>
    /// <exception cref="InvalidOperationException">No primary in the shard responds.</exception>
    private static async Task<Shard> ReadShardAsync(
        RedisClusterResource cluster,
        ExecuteCommandContext context,
        string argument)
    {
        var reports = await cluster.Probe.ReportAsync(context.CancellationToken);
        return ShardOf(NumberOf(context, argument), reports);
    }

    private static Shard ShardOf(int number, NodeReports reports)
    {
        var primary = RedisClusterControl.PrimaryOf($"shard-{number}", reports)
            ?? throw new InvalidOperationException(
                $"shard-{number} has no primary that responds. Wait for a failover, or start the shard's nodes.");
        var slots = reports[primary]!.Slots!.SelectMany(range => Enumerable.Range(range.First, range.Count));
        return new Shard(primary, [.. slots]);
    }

    private static int NumberOf(ExecuteCommandContext context, string argument)
        => int.Parse(context.Arguments[argument].Value!, CultureInfo.InvariantCulture);

    /// <summary>The current primary of a shard, and its slots.</summary>
    private sealed record Shard(RedisNode Primary, List<int> Slots);
}
