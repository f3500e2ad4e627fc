using AspireRedis.Chaos.Faults;
using AspireRedis.Chaos.Load;
using AspireRedis.Chaos.Shop;
using AspireRedis.Coordination;

namespace AspireRedis.Chaos;

/// <summary>The command-line options of a chaos run.</summary>
internal sealed record ChaosOptions(int Faults, int Seed, IReadOnlyList<FaultKind> Kinds, int Rate, Durability Durability, int Partitions,
    ShopTopology Topology, AppendFsync Fsync, string? Json, string? Plot)
{
    private const int PartitionsOfCluster = 8;

    public const string Usage =
        """
        usage: eng/chaos --faults N [--seed S] [--topology sentinel|cluster|single] [--only KIND,...] [--rate N]
                         [--durability replica|memory] [--fsync always|no] [--partitions N] [--json FILE] [--plot FILE]

          --faults N      The number of faults, from 1 to 10000.
          --seed S        Repeats the faults of an earlier run, with the same kinds, targets and durations.
          --topology T    The Redis topology: sentinel (default), cluster (three primaries with two replicas each), or single (one server
                          that syncs each write to disk, at durability level memory).
          --only KIND     The kinds of faults, such as KillPrimary,FreezeService. Default: all, except for the following.
                          SwitchOver makes a planned switchover. RollServices and RollServers restart all services or servers in turn.
                          ClockBehindNaiveConsumer and ReplaceSentinelsWithoutReset are control experiments that must report violations.
                          So must RebootPrimaryAtOnce with --fsync no.
          --rate N        The number of new customers per second, from 1 to 1000. Default: 20.
          --durability D  The durability level: replica (default), or memory, which loses orders in a failover.
          --fsync F       The setting appendfsync: always (default), or no. With no, a reboot removes the unsynced writes of a server.
          --partitions N  The number of partitions of the shop's keys, from 1 to 64. Default: 1, or 8 on a cluster.
          --json FILE     Writes the result as JSON.
          --plot FILE     Draws the orders and faults over time as SVG.
        """;

    /// <exception cref="ArgumentException">An argument is missing, unknown or out of range. The message contains its name.</exception>
    public static ChaosOptions Parse(IReadOnlyList<string> arguments)
    {
        var given = new Arguments(arguments, "--faults --seed --topology --only --rate --durability --fsync --partitions --json --plot");
        var topology = given.Choice("--topology", Enum.GetValues<ShopTopology>()) ?? ShopTopology.Sentinel;
        var options = new ChaosOptions(
            given.Number("--faults", 1, 10_000) ?? throw new ArgumentException("--faults is missing."),
            given.Seed(),
            given.Kinds<FaultKind>() ?? FaultPlan.AllFaults(topology),
            given.Number("--rate", 1, 1000) ?? Customers.DefaultRate,
            given.Choice("--durability", Durability.Replica, Durability.Memory)
                ?? (topology == ShopTopology.Single ? Durability.Memory : Durability.Replica),
            given.Number("--partitions", 1, 64) ?? (topology == ShopTopology.Cluster ? PartitionsOfCluster : 1),
            topology,
            given.Choice("--fsync", Enum.GetValues<AppendFsync>()) ?? AppendFsync.Always,
            given.File("--json"), given.File("--plot"));
        if (options.Kinds.Except(FaultPlan.Possible(options.Topology)).ToArray() is [var impossible, ..])
        {
            throw new ArgumentException($"--only: {impossible} is not available with --topology {options.Topology.ToString().ToLowerInvariant()}.");
        }
        if (options is { Topology: ShopTopology.Single, Durability: not Durability.Memory })
        {
            throw new ArgumentException("--durability must be memory with --topology single, because a single server has no replicas.");
        }
        if (options is { Topology: ShopTopology.Single, Fsync: AppendFsync.No })
        {
            throw new ArgumentException("--fsync must be always with --topology single, because a single server has no replicas.");
        }
        if (options is { Topology: ShopTopology.Cluster, Partitions: 1 })
        {
            throw new ArgumentException("--partitions must be greater than 1 with --topology cluster.");
        }
        if (options.Partitions > 1 && options.Kinds.Contains(FaultKind.ClockBehindNaiveConsumer))
        {
            throw new ArgumentException("--partitions must be 1 with ClockBehindNaiveConsumer, which reads only one stream.");
        }
        return options;
    }
}
