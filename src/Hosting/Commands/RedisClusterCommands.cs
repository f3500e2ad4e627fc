using System.Globalization;
using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using AspireRedis.Topology;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Hosting.Commands;

/// <summary>
/// The dashboard commands for a cluster: <c>crash-primary</c>, <c>switchover</c>, <c>move-slots</c>, <c>add-shard</c> and
/// <c>remove-shard</c>.
/// </summary>
internal static class RedisClusterCommands
{
    private const string Shard = "shard";
    private const string From = "from";
    private const string To = "to";
    private const string Count = "count";

    public static void AddTo(IResourceBuilder<RedisClusterResource> builder)
    {
        var cluster = builder.Resource;
        builder
            .WithCommand("crash-primary", "Crash primary", c => CommandState.ResultAsync(CrashPrimaryAsync(cluster, c)), new CommandOptions
            {
                Description = "Kills the primary of a shard, as kill -9 does. The other primaries promote its replica.",
                IconName = "Flash",
                IsHighlighted = true,
                ConfirmationMessage = "Kill the primary of the shard? Writes to the shard fail until its replica has taken over.",
                Arguments = [Number(Shard, "Shard", "1")],
                ValidateArguments = context => Validate(cluster, context),
                UpdateState = context => CommandState.When(CommandState.IsRunning(context)),
            })
            .WithCommand("switchover", "Planned switchover", c => CommandState.ResultAsync(SwitchOverAsync(cluster, c)), new CommandOptions
            {
                Description = "Promotes a replica of a shard without losing writes. Writes to the shard pause for a moment.",
                IconName = "ArrowSwap",
                Arguments = [Number(Shard, "Shard", "1")],
                ValidateArguments = context => Validate(cluster, context),
                UpdateState = context => CommandState.When(CommandState.IsRunning(context) && cluster.Options.ReplicasPerPrimary > 0),
            })
            .WithCommand("move-slots", "Move slots", c => CommandState.ResultAsync(MoveSlotsAsync(cluster, c)), new CommandOptions
            {
                Description = "Moves slots and their keys from one shard to another. Services continue to work.",
                IconName = "ArrowRight",
                Arguments = [Number(From, "From shard", "1"), Number(To, "To shard", "2"), Number(Count, "Slots", "100")],
                ValidateArguments = context => Validate(cluster, context),
                UpdateState = context => CommandState.When(CommandState.IsRunning(context)),
            })
            .WithCommand("add-shard", "Add shard", c => CommandState.ResultAsync(AddShardAsync(cluster, c)), new CommandOptions
            {
                Description = "Moves slots and their keys from all shards to a shard without slots. Services continue to work.",
                IconName = "Add",
                UpdateState = context => CommandState.When(CommandState.IsRunning(context)),
            })
            .WithCommand("remove-shard", "Remove shard", c => CommandState.ResultAsync(RemoveShardAsync(cluster, c)), new CommandOptions
            {
                Description = "Moves a shard's slots and keys to the other shards. Services continue to work. You can then stop the shard's nodes.",
                IconName = "Subtract",
                ConfirmationMessage = "Move all slots of the shard to the other shards?",
                Arguments = [Number(Shard, "Shard", "3")],
                ValidateArguments = context => Validate(cluster, context),
                UpdateState = context => CommandState.When(CommandState.IsRunning(context)),
            });
    }

    private static InteractionInput Number(string name, string label, string value)
        => new() { Name = name, Label = label, InputType = InputType.Number, Required = true, Value = value };

    private static Task Validate(RedisClusterResource cluster, InputsDialogValidationContext context)
    {
        foreach (var input in context.Inputs)
        {
            var most = input.Name == Count ? RedisClusterTopology.SlotCount : cluster.Shards;
            if (!int.TryParse(input.Value, NumberStyles.None, CultureInfo.InvariantCulture, out var number) || number < 1 || number > most)
            {
                context.AddValidationError(input, $"{input.Label} must be a number from 1 to {most}.");
            }
        }
        return Task.CompletedTask;
    }

    private static async Task<ExecuteCommandResult> CrashPrimaryAsync(RedisClusterResource cluster, ExecuteCommandContext context)
    {
        var (primary, _) = await PrimaryAsync(cluster, context, Shard);
        return await RedisNodeCommands.RunAsync(cluster.ResourceOf(primary), context, RedisNodeCommands.CrashAsync);
    }

    private static async Task<ExecuteCommandResult> SwitchOverAsync(RedisClusterResource cluster, ExecuteCommandContext context)
    {
        var (first, slots) = await PrimaryAsync(cluster, context, Shard);
        if (slots.Count == 0)
        {
            return CommandResults.Failure($"The shard of {first.Name} has no slots, so it needs no switchover. Choose another shard.");
        }
        var options = await SwitchoverCommand.OptionsAsync(cluster, context.CancellationToken);
        var result = await new ClusterSwitchover(options, SwitchoverCommand.LoggerOf<ClusterSwitchover>(context)).RunAsync(
            KeySlot.AnyKey(slot => slots.Any(r => r.Contains(slot))), cancellationToken: context.CancellationToken);
        return await SwitchoverCommand.SucceededAsync(
            cluster, result,
            (snapshot, primary) => snapshot.Properties.Any(
                p => p.Value is string text && text.StartsWith($"{primary},", StringComparison.Ordinal)),
            context);
    }

    private static async Task<ExecuteCommandResult> MoveSlotsAsync(RedisClusterResource cluster, ExecuteCommandContext context)
    {
        var ((from, slots), (to, _)) = (await PrimaryAsync(cluster, context, From), await PrimaryAsync(cluster, context, To));
        if (from == to)
        {
            return CommandResults.Failure("You selected the same shard twice. Choose two different shards.");
        }
        var moved = await MoveAsync(cluster, context, Each(slots).Take(NumberOf(context, Count)).Select(slot => (slot, from, to)));
        return CommandResults.Success(string.Create(
            CultureInfo.InvariantCulture, $"{moved} slots moved from {cluster.ResourceOf(from).Name} to {cluster.ResourceOf(to).Name}."));
    }

    private static async Task<ExecuteCommandResult> AddShardAsync(RedisClusterResource cluster, ExecuteCommandContext context)
    {
        var shards = await ShardsAsync(cluster, context);
        var (to, _) = shards.FirstOrDefault(s => s.Slots.Count == 0);
        if (to is null)
        {
            return CommandResults.Failure("All shards already have slots. Call WithSpareShards in the AppHost, and restart it.");
        }
        var serving = shards.Where(s => s.Slots.Count > 0).ToList();
        var share = RedisClusterTopology.SlotCount / (serving.Count + 1);
        // Takes the surplus slots from each shard in turn, so that the load stays balanced even if the operation is interrupted.
        var moves = serving.SelectMany(s => Each(s.Slots).Skip(share).Select((slot, turn) => (Turn: turn, Move: (slot, s.Primary, to))))
            .OrderBy(m => m.Turn).Select(m => m.Move).Take(share);
        var moved = await MoveAsync(cluster, context, moves);
        return CommandResults.Success(string.Create(CultureInfo.InvariantCulture, $"{moved} slots moved to {cluster.ResourceOf(to).Name}."));
    }

    private static async Task<ExecuteCommandResult> RemoveShardAsync(RedisClusterResource cluster, ExecuteCommandContext context)
    {
        const int Fewest = 3;
        var (from, slots) = await PrimaryAsync(cluster, context, Shard);
        var others = (await ShardsAsync(cluster, context)).Where(s => s.Primary != from && s.Slots.Count > 0).Select(s => s.Primary)
            .ToList();
        if (slots.Count == 0 || others.Count < Fewest)
        {
            return CommandResults.Failure(slots.Count == 0 ? $"The shard of {from.Name} already has no slots."
                : "At least three primaries need slots, because a majority of them must agree to a failover.");
        }
        var moved = await MoveAsync(cluster, context, Each(slots).Select((slot, turn) => (slot, from, others[turn % others.Count])));
        return CommandResults.Success(string.Create(CultureInfo.InvariantCulture,
            $"{moved} slots moved from {cluster.ResourceOf(from).Name} to {others.Count} other shards. You can now stop its nodes."));
    }

    private static Task<int> MoveAsync(
        RedisClusterResource cluster, ExecuteCommandContext context, IEnumerable<(int Slot, RedisNode From, RedisNode To)> moves)
        => cluster.Probe.MoveSlotsAsync(moves, moved => context.Logger.LogInformation("Moved {Moved} slots so far.", moved),
            context.CancellationToken);

    private static IEnumerable<int> Each(IEnumerable<RedisSlotRange> slots) => slots.SelectMany(r => Enumerable.Range(r.First, r.Count));

    /// <summary>Returns the current primary of each shard, with its slots.</summary>
    /// <exception cref="InvalidOperationException">One of the shards has no primary that responds.</exception>
    private static async Task<IReadOnlyList<(RedisNode Primary, IReadOnlyList<RedisSlotRange> Slots)>> ShardsAsync(
        RedisClusterResource cluster, ExecuteCommandContext context)
    {
        var reports = await cluster.Probe.ReportAsync(context.CancellationToken);
        return [.. Enumerable.Range(1, cluster.Shards).Select(number => PrimaryOf(number, reports))];
    }

    /// <summary>Returns the current primary of the shard in a command argument, with its slots.</summary>
    /// <exception cref="InvalidOperationException">No primary in the shard responds.</exception>
    private static async Task<(RedisNode Primary, IReadOnlyList<RedisSlotRange> Slots)> PrimaryAsync(
        RedisClusterResource cluster, ExecuteCommandContext context, string argument)
        => PrimaryOf(NumberOf(context, argument), await cluster.Probe.ReportAsync(context.CancellationToken));

    private static (RedisNode Primary, IReadOnlyList<RedisSlotRange> Slots) PrimaryOf(
        int number, IReadOnlyDictionary<RedisNode, RedisNodeReport?> reports)
    {
        var shard = string.Create(CultureInfo.InvariantCulture, $"shard-{number}");
        return RedisClusterControl.PrimaryOf(shard, reports) is { } primary ? (primary, reports[primary]!.Slots!)
            : throw new InvalidOperationException($"{shard} has no primary that responds. Wait for a failover, or start the shard's nodes.");
    }

    private static int NumberOf(ExecuteCommandContext context, string argument)
        => int.Parse(context.Arguments[argument].Value!, CultureInfo.InvariantCulture);
}
