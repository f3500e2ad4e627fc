using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Regions;

/// <summary>Options for an instance that uses two regions, of which only the active one accepts writes.</summary>
/// <remarks>
/// The clocks of servers, witnesses and agents must run at the same speed, within 1%. If the standby's clock is behind, its promotion
/// is refused for that much longer. Do not set a server's clock back while its region is active.
/// </remarks>
public sealed class RegionOptions
{
    /// <summary>Gets or sets the name of the region in which this instance runs. The region must be one of <see cref="Regions"/>.</summary>
    public string Name { get; set; } = "";

    /// <summary>
    /// Gets the regions. Agents and operators need both regions. A service needs only its own, or both for <c>Durability.Region</c>.
    /// The first region becomes active at the first start.
    /// </summary>
    public IList<RegionDefinition> Regions { get; } = [];

    /// <summary>
    /// Gets or sets the witnesses, as <c>host:port,host:port,host:port,password=x</c>. Witnesses are independent Redis servers. Use an odd
    /// number, at least three, with at least one outside both regions. A service needs none.
    /// </summary>
    public string Witnesses { get; set; } = "";

    /// <summary>
    /// Gets or sets the time for which the active region may accept writes after its agent has renewed the lease. The standby can be
    /// promoted only after this time. This time must be longer than a failover within the region. Default 5 s; 1 s to 1 min.
    /// </summary>
    public TimeSpan LeaseTtl { get; set; } = TimeSpan.FromSeconds(5);

    /// <summary>
    /// Gets or sets the time to wait for a response from a server, a Sentinel or a witness. Default 1 s; 50 ms to 1 min.
    /// For an agent, it must be at most half of <see cref="LeaseTtl"/>.
    /// </summary>
    public TimeSpan NodeTimeout { get; set; } = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Gets or sets a value indicating whether the standby's agent promotes it if the active region is lost. Default false: an operator
    /// decides, because acknowledged writes that were not replicated yet are lost.
    /// </summary>
    public bool PromoteAutomatically { get; set; }

    /// <summary>
    /// Gets or sets the time for which the active region must be unreachable before an automatic promotion. Default 2 s. The region's lease
    /// must also have expired. The region's own agent therefore stops renewing the lease if no server has responded for this time.
    /// </summary>
    public TimeSpan PromoteAfter { get; set; } = TimeSpan.FromSeconds(2);

    /// <summary>
    /// Gets or sets the maximum time by which the data of a standby that is in sync can be behind the active region. If
    /// the standby lacks more, only an operator who accepts the loss can promote it. Default 5 s.
    /// </summary>
    public TimeSpan MaxLag { get; set; } = TimeSpan.FromSeconds(5);

    /// <summary>
    /// Gets or sets the <c>down-after-milliseconds</c> setting for the Sentinels of a promoted region. Default 2 s; at least 1.5 s.
    /// </summary>
    public TimeSpan DownAfter { get; set; } = TimeSpan.FromSeconds(2);

    /// <summary>Gets or sets the interval at which services and agents check the state of the region.</summary>
    internal TimeSpan Interval { get; set; } = TimeSpan.FromMilliseconds(250);

    /// <summary>
    /// Gets or sets the maximum time for which a planned switch pauses writes. Agents wait this long before they complete or undo an
    /// interrupted operation. It is at least <see cref="LeaseTtl"/>, so that the write permit of a lost primary expires first.
    /// </summary>
    internal TimeSpan MaxPause
    {
        get => field > LeaseTtl ? field : LeaseTtl;
        set;
    } = TimeSpan.FromSeconds(5);

    /// <summary>Gets or sets the Sentinels' <c>failover-timeout</c>, which is at least <see cref="DownAfter"/>.</summary>
    internal TimeSpan FailoverTimeout
    {
        get => field > DownAfter ? field : DownAfter;
        set;
    } = TimeSpan.FromSeconds(5);

    internal RegionDefinition Own => this[Name];

    internal string Initial => Regions[0].Name;

    /// <exception cref="ArgumentException">The region does not exist.</exception>
    internal RegionDefinition this[string name]
        => Regions.FirstOrDefault(r => r.Name == name)
            ?? throw new ArgumentException(
                $"There is no region '{name}'. Use {string.Join(" or ", Regions.Select(r => r.Name))}.");

    /// <param name="isService">Whether the instance is a service, which needs only its own region.</param>
    internal void Validate(bool isService)
    {
        foreach (var region in Regions)
        {
            region.Validate();
        }

        Require(Regions.Any(r => r.Name == Name), nameof(Name), $"is '{Name}', but no region with that name is configured");
        Require(
            NodeTimeout.TotalMilliseconds is >= 50 and <= 60_000,
            nameof(NodeTimeout),
            "must be between 50 ms and a minute");
        if (isService)
        {
            return;
        }

        ValidateRegionsAreSeparate();
        ValidateTimes();
        Require(
            WitnessOptions().Validate().Count >= 3,
            nameof(Witnesses),
            "must name at least three independent servers");
    }

    internal void ValidateForAgent()
    {
        Validate(isService: false);

        // The agent waits for all servers and Sentinels before it renews the write permit.
        Require(
            NodeTimeout <= LeaseTtl / 2,
            nameof(NodeTimeout),
            "must be at most half of LeaseTtl; otherwise, the write permit can expire while one server does not respond");
    }

    internal RedlockOptions WitnessOptions()
    {
        var witnesses = new RedlockOptions
        {
            MaxTtl = LeaseTtl,
            NodeTimeout = NodeTimeout,
        };
        witnesses.AddNodes(Witnesses);
        return witnesses;
    }

    private void ValidateRegionsAreSeparate()
    {
        Require(
            Regions.Count == 2 && Regions[0].Name != Regions[1].Name,
            nameof(Regions),
            "must hold two regions with different names");

        var one = Regions[0];
        var other = Regions[1];
        Require(
            one.Service != other.Service,
            nameof(Regions),
            "must have different service names; otherwise, the Sentinels of both regions form one group");
        Require(
            one.AuthPassword is not null && other.AuthPassword is not null && one.AuthPassword != other.AuthPassword,
            nameof(Regions),
            "must have different passwords; "
            + "otherwise, the Sentinels of one region can reconfigure the servers of the other");
        Require(!one.ServerNodes.Intersect(other.ServerNodes).Any(), nameof(Regions), "must not share a server");
    }

    private void ValidateTimes()
    {
        Require(LeaseTtl.TotalSeconds is >= 1 and <= 60, nameof(LeaseTtl), "must be between 1 s and a minute");
        OptionRange.CheckTime(PromoteAfter, TimeSpan.Zero);
        OptionRange.CheckTime(MaxLag, TimeSpan.Zero);
        OptionRange.CheckTime(DownAfter, TimeSpan.FromMilliseconds(1500));
    }

    private static void Require(bool condition, string option, string requirement)
    {
        if (!condition)
        {
            throw new ArgumentException($"The option Regions:{option} {requirement}.");
        }
    }
}
