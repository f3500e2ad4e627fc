using AspireRedis.Chaos.Regions.Faults;
using AspireRedis.Coordination;

namespace AspireRedis.Chaos.Regions;

/// <summary>The command-line options for <c>eng/region drill</c>.</summary>
internal sealed record RegionDrillOptions(
    int Promotions, int Switches, int Rate, TimeSpan Latency, Durability Durability, int Seed, string? Json)
{
    /// <summary>
    /// Gets whether to run a control experiment, in which the services in the initially active region do not check the write permit. The
    /// drill must then report stale writes.
    /// </summary>
    public bool WithoutPermissionCheck { get; init; }

    /// <summary>Gets the number of orders for a backup drill, or 0 for another drill.</summary>
    public int BackupOrders { get; init; }

    /// <summary>Gets the number of faults for a drill with various faults, or 0 for another drill.</summary>
    public int Faults { get; init; }

    /// <summary>Gets the kinds of faults to inject.</summary>
    public IReadOnlyList<RegionFaultKind> FaultKinds { get; init; } = s_allFaults;

    private const int DefaultRate = 50;

    private static readonly RegionFaultKind[] s_allFaults = Enum.GetValues<RegionFaultKind>();

    public const string Usage =
        """
        usage: eng/region drill --promotions N [--switches N] [--rate N] [--latency MS] [--durability region|replica|memory]
                                [--seed S] [--json FILE] [--without-permission-check]
               eng/region drill --faults N [--only KIND,...] [--rate N] [--latency MS] [--durability region|replica|memory]
                                [--seed S] [--json FILE] [--without-permission-check]
               eng/region drill --backup-orders N [--latency MS] [--durability region|replica|memory] [--seed S] [--json FILE]

          --promotions N  The number of losses of the active region, from 0 to 1000. Each time, all its processes are killed, and the other
                          region is promoted: by its agent or by an operator, in turns.
          --switches N    The number of planned switches before the losses, from 0 to 1000. Default: half the number of losses, or 0 with
                          --without-permission-check.
          --faults N      The number of other faults, from 1 to 1000, such as frozen regions, cut links, failovers, power loss, replaced
                          witnesses, and operators that stall or are killed. Each kind occurs once before any kind occurs again. The drill
                          checks the orders, and that acknowledged counters never go back.
          --only KIND     The kinds of faults, such as FreezeRegion,KillInSwitch. Default: all.
          --backup-orders N
                          Places N orders, from 1 to 1000000, backs up the standby, restores the backup into an empty system, and checks the
                          restored orders.
          --rate N        The number of new customers per second, from 1 to 1000. Default: 50. While there is a standby, one in five
                          requests that the standby has the order too.
          --latency MS    The latency between the regions in each direction, from 0 to 1000 ms. Default: 80.
          --durability D  The durability level: replica (default), memory, or region. Level region must lose no order, and accepts none
                          while there is no standby.
          --without-permission-check
                          A control experiment: the services of the first region do not check the permission to write. The drill must then
                          report violations.
          --seed S        The random seed for the purchases and the faults.
          --json FILE     Writes the result as JSON.

        Exit codes: 0 success, 1 a guarantee was broken, 2 invalid arguments, 130 stopped.
        """;

    /// <exception cref="ArgumentException">An argument is missing, unknown or out of range. The message contains its name.</exception>
    public static RegionDrillOptions Parse(IReadOnlyList<string> arguments)
    {
        const string Unchecked = "--without-permission-check";
        var given = new Arguments(
            arguments, "--promotions --switches --backup-orders --faults --only --rate --latency --durability --seed --json", Unchecked);
        var (promotions, switches) = (given.Number("--promotions", 0, 1000), given.Number("--switches", 0, 1000));
        var options = new RegionDrillOptions(0, 0,
            given.Number("--rate", 1, 1000) ?? DefaultRate,
            TimeSpan.FromMilliseconds(given.Number("--latency", 0, 1000) ?? 80),
            given.Choice("--durability", Durability.Region, Durability.Replica, Durability.Memory) ?? Durability.Replica,
            given.Seed(), given.File("--json"))
        {
            WithoutPermissionCheck = given.Text(Unchecked) is not null,
            BackupOrders = given.Number("--backup-orders", 1, 1_000_000) ?? 0,
            Faults = given.Number("--faults", 1, 1000) ?? 0,
            FaultKinds = given.Kinds<RegionFaultKind>() ?? s_allFaults,
        };
        var drills = new[] { options.BackupOrders > 0, options.Faults > 0, (promotions ?? switches) is not null };
        if (drills.Count(d => d) > 1)
        {
            throw new ArgumentException("--backup-orders, --faults and --promotions start different drills. Use only one of them.");
        }
        if (!ReferenceEquals(options.FaultKinds, s_allFaults) && options.Faults == 0)
        {
            throw new ArgumentException("--only requires --faults.");
        }
        return options.BackupOrders > 0 || options.Faults > 0 ? options
            : promotions is not { } losses ? throw new ArgumentException("--promotions is missing.")
            // By default, the control experiment has no planned switches, because the region without checks must still be active when it is
            // lost.
            : options with { Promotions = losses, Switches = switches ?? (options.WithoutPermissionCheck ? 0 : (losses + 1) / 2) };
    }
}
