using AspireRedis.Chaos.Shop;

namespace AspireRedis.Chaos.Faults;

/// <summary>
/// Selects the faults for a run. The same seed always selects the same faults, but the shop may react differently in each run.
/// </summary>
internal static class FaultPlan
{
    private const int Targets = 24;

    private static readonly FaultKind[] s_onlyWhenAskedFor =
    [
        FaultKind.SwitchOver, FaultKind.RollServices, FaultKind.RollServers, FaultKind.ClockBehindNaiveConsumer,
        FaultKind.ReplaceSentinelsWithoutReset, FaultKind.RebootPrimaryAtOnce,
    ];

    private static readonly FaultKind[] s_ofClusters =
        [FaultKind.CutPrimaryFromMajority, FaultKind.LoseShard, FaultKind.EmptyNode, FaultKind.MoveSlots, FaultKind.CutShortMove];

    private static readonly FaultKind[] s_ofSentinels =
    [
        FaultKind.FreezePrimaryUnseen, FaultKind.CutPrimaryFromSentinels, FaultKind.KillSentinel, FaultKind.FreezeSentinel,
        FaultKind.CutSentinel, FaultKind.ClockBehind, FaultKind.ReplaceSentinels, FaultKind.ClockBehindNaiveConsumer,
        FaultKind.ReplaceSentinelsWithoutReset, FaultKind.RollServers,
    ];

    private static readonly FaultKind[] s_ofReplicas =
    [
        FaultKind.IsolatePrimary, FaultKind.KillReplica, FaultKind.FreezeReplica, FaultKind.FreezeReplicas, FaultKind.CutReplica,
        FaultKind.FillReplicaDisk, FaultKind.SwitchOver, FaultKind.SplitNetwork, FaultKind.SplitThenKillPrimary, FaultKind.FailOverTwice,
        FaultKind.FailOverTwiceAndReturn, FaultKind.RebootPrimary, FaultKind.RebootReplica,
    ];

    /// <summary>Returns the faults that a topology supports.</summary>
    /// <param name="topology">The topology of the servers.</param>
    public static IReadOnlyList<FaultKind> Possible(ShopTopology topology) => [.. Enum.GetValues<FaultKind>().Except(topology switch
    {
        ShopTopology.Cluster => s_ofSentinels,
        ShopTopology.Single => [.. s_ofSentinels, .. s_ofClusters, .. s_ofReplicas],
        _ => s_ofClusters,
    })];

    /// <summary>Returns the faults that a topology supports, except those that run only if requested.</summary>
    public static IReadOnlyList<FaultKind> AllFaults(ShopTopology topology) => [.. Possible(topology).Except(s_onlyWhenAskedFor)];

    /// <summary>
    /// The minimum and maximum duration of each fault in seconds. The shortest faults end before Sentinel detects them (2 s), and the
    /// longest continue well after the failover. For <see cref="FailoverFaults"/>, this is the pause between two steps.
    /// </summary>
    private static readonly Dictionary<FaultKind, (double Least, double Most)> s_durations = new()
    {
        [FaultKind.KillPrimary] = (0.2, 6),
        [FaultKind.FreezePrimary] = (1, 10),
        [FaultKind.FreezePrimaryUnseen] = (3, 8),
        [FaultKind.IsolatePrimary] = (1, 8),
        [FaultKind.CutPrimaryFromSentinels] = (1, 8),
        [FaultKind.FillPrimaryDisk] = (1, 6),
        [FaultKind.SplitNetwork] = (3, 5),
        [FaultKind.SplitThenKillPrimary] = (4, 7),
        [FaultKind.RestartPrimaryAtOnce] = (1, 2),
        [FaultKind.RebootPrimary] = (0, 3),
        [FaultKind.RebootReplica] = (0.2, 5),
        [FaultKind.RebootPrimaryAtOnce] = (0, 0),
        [FaultKind.FailOverTwice] = (0, 0.5),
        [FaultKind.FailOverTwiceAndReturn] = (0, 0.5),
        [FaultKind.KillReplica] = (0.2, 5),
        [FaultKind.FreezeReplica] = (1, 10),
        [FaultKind.FreezeReplicas] = (1, 5),
        [FaultKind.CutReplica] = (1, 6),
        [FaultKind.FillReplicaDisk] = (1, 5),
        [FaultKind.KillSentinel] = (0.2, 5),
        [FaultKind.FreezeSentinel] = (1, 10),
        [FaultKind.CutSentinel] = (1, 6),
        [FaultKind.KillService] = (0.2, 3),
        [FaultKind.FreezeService] = (1, 10),
        [FaultKind.CutServiceFromPrimary] = (1, 8),
        [FaultKind.CutServiceFromService] = (1, 8),
        [FaultKind.RestartAllNodes] = (0, 1),
        [FaultKind.ClockBehind] = (0.5, 2),
        [FaultKind.ReplaceSentinels] = (0, 0),
        [FaultKind.ClockBehindNaiveConsumer] = (1, 2),
        [FaultKind.ReplaceSentinelsWithoutReset] = (0, 0),
        [FaultKind.SwitchOver] = (0, 0),
        [FaultKind.RollServices] = (0, 0),
        [FaultKind.RollServers] = (0, 0),
        [FaultKind.CutPrimaryFromMajority] = (1, 8),
        [FaultKind.LoseShard] = (0.2, 3),
        [FaultKind.EmptyNode] = (0.2, 6),
        [FaultKind.MoveSlots] = (0, 0),
        [FaultKind.CutShortMove] = (0.5, 3),
    };

    /// <summary>Creates the faults for a run. No kind is repeated before all kinds have occurred.</summary>
    /// <param name="seed">The random seed.</param>
    /// <param name="count">The number of faults.</param>
    /// <param name="kinds">The kinds to choose from. With different kinds, the same seed gives a different plan.</param>
    public static IReadOnlyList<Fault> Create(int seed, int count, IReadOnlyList<FaultKind> kinds)
    {
        var random = new Random(seed);
        return
        [
            .. Deal(random, kinds).Take(count).Select(kind =>
            {
                var (least, most) = s_durations[kind];
                return new Fault(kind, random.Next(Targets),
                    TimeSpan.FromMilliseconds(Math.Round(1000 * (least + (random.NextDouble() * (most - least))))));
            }),
        ];
    }

    /// <summary>Returns an infinite random sequence in which no kind is repeated before all kinds have occurred.</summary>
    public static IEnumerable<T> Deal<T>(Random random, IReadOnlyList<T> kinds)
    {
        while (true)
        {
            T[] deck = [.. kinds];
            random.Shuffle(deck);
            foreach (var kind in deck)
            {
                yield return kind;
            }
        }
    }
}
