using System.Reflection;
using AspireRedis.AspNetCore;
using AspireRedis.Chaos;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using AspireRedis.Fuzzing.Targets;
using AspireRedis.Inventory;
using AspireRedis.Orders;
using AspireRedis.Regions;
using AspireRedis.Topology;
using AspireRedis.WebDefaults;

namespace AspireRedis.Fuzzing;

/// <summary>Lists the parsers that the fuzz tests cover.</summary>
internal static class FuzzTargets
{
    public static IReadOnlyList<IFuzzTarget> All { get; } =
    [
        new AppendOnlyFileTarget(),
        new ArgumentsTarget(),
        new ChannelMessageTarget(),
        new ClusterNodesTarget(),
        new ConfigurationTarget(),
        new ConnectionStringTarget(),
        new CursorTarget(),
        new DeadLetterTarget(),
        new InventoryHttpTarget(),
        new OrdersHttpTarget(),
        new ReplicationInfoTarget(),
        new RespTarget(),
        new SentinelTarget(),
        new StreamEntryTarget(),
    ];

    /// <summary>
    /// Gets the targets for afl-fuzz. Excludes the HTTP targets, because the services are not instrumented. Only the corpus tests use those
    /// targets.
    /// </summary>
    public static IReadOnlyList<IFuzzTarget> Instrumented { get; } = [.. All.Where(target => target is not HttpTarget)];

    /// <summary>Gets the assemblies to instrument. Instrumentation shows afl-fuzz which code an input executes.</summary>
    public static IReadOnlyList<Assembly> Assemblies { get; } =
    [
        typeof(ChaosOptions).Assembly, typeof(ConsumerSettings).Assembly, typeof(IDeadLetters).Assembly, typeof(InventoryApi).Assembly,
        typeof(OrdersApi).Assembly, typeof(Policies).Assembly, typeof(RedisTopology).Assembly, typeof(RegionConfiguration).Assembly,
        typeof(ShopPartitions).Assembly,
    ];

    /// <exception cref="ArgumentException">No target has this name.</exception>
    public static IFuzzTarget Of(string name)
        => All.FirstOrDefault(t => t.Name == name) ?? throw new ArgumentException($"Unknown target: '{name}'.", nameof(name));
}
