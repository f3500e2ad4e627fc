using System.Globalization;
using AspireRedis.Chaos.Load;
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
          --faults N      The number of other faults, from 1 to 1000, such as frozen regions, cut links, lost witnesses, and operators that
                          are killed during an operation. Each kind occurs once before any kind occurs again.
          --only KIND     The kinds of faults, such as FreezeRegion,KillInSwitch. Default: all.
          --backup-orders N
                          Places N orders, from 1 to 1000000, backs up the standby, restores the backup into an empty system, and checks the
                          restored orders.
          --rate N        The number of new customers per second, from 1 to 1000. Default: 20. While there is a standby, one in five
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
        int? promotions = null;
        int? switches = null;
        var options = new RegionDrillOptions(0, 0, Customers.DefaultRate, TimeSpan.FromMilliseconds(80), Durability.Replica,
            Random.Shared.Next(1, 1_000_000), null);
        for (var i = 0; i < arguments.Count; i += 2)
        {
            var name = arguments[i];
            if (name == "--without-permission-check")
            {
                options = options with { WithoutPermissionCheck = true };
                i--;
                continue;
            }
            var value = i + 1 < arguments.Count ? arguments[i + 1] : throw new ArgumentException($"{name} needs a value.");
            switch (name)
            {
                case "--promotions":
                    promotions = Number(name, value, 0, 1000);
                    break;
                case "--switches":
                    switches = Number(name, value, 0, 1000);
                    break;
                case "--backup-orders":
                    options = options with { BackupOrders = Number(name, value, 1, 1_000_000) };
                    break;
                case "--faults":
                    options = options with { Faults = Number(name, value, 1, 1000) };
                    break;
                case "--only":
                    options = options with { FaultKinds = [.. value.Split(',').Select(Kind)] };
                    break;
                case "--rate":
                    options = options with { Rate = Number(name, value, 1, 1000) };
                    break;
                case "--latency":
                    options = options with { Latency = TimeSpan.FromMilliseconds(Number(name, value, 0, 1000)) };
                    break;
                case "--durability":
                    options = options with
                    {
                        Durability = value switch
                        {
                            "replica" => Durability.Replica,
                            "region" => Durability.Region,
                            "memory" => Durability.Memory,
                            _ => throw new ArgumentException($"--durability must be region, replica or memory, but was '{value}'."),
                        },
                    };
                    break;
                case "--seed":
                    options = options with { Seed = Number(name, value, 0, int.MaxValue) };
                    break;
                case "--json":
                    options = options with
                    {
                        Json = Directory.Exists(Path.GetDirectoryName(Path.GetFullPath(value))) ? value
                            : throw new ArgumentException($"{name}: the folder of '{value}' does not exist."),
                    };
                    break;
                default:
                    throw new ArgumentException($"Unknown option '{name}'.");
            }
        }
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

    private static RegionFaultKind Kind(string name)
        => Enum.GetNames<RegionFaultKind>().Contains(name)
            ? Enum.Parse<RegionFaultKind>(name)
            : throw new ArgumentException($"--only: unknown fault '{name}'. Use {string.Join(", ", Enum.GetNames<RegionFaultKind>())}.");

    private static int Number(string name, string value, int least, int most)
        => int.TryParse(value, NumberStyles.None, CultureInfo.InvariantCulture, out var number) && number >= least && number <= most
            ? number
            : throw new ArgumentException($"{name} must be a number from {least} to {most}, but was '{value}'.");
}
