using AspireRedis.Harness;

namespace AspireRedis.Regions.Tests.Support;

/// <summary>
/// Two regions shared by all tests of a class, each with an agent and a client. Either region may be active when a test begins.
/// </summary>
public sealed class SharedRegions : ServerFixture
{
    /// <summary>The time limit for each condition, which is long enough for a busy machine.</summary>
    private static readonly TimeSpan s_bound = TimeSpan.FromMinutes(2);

    private readonly Dictionary<string, RegionAgent> _agents = [];
    private readonly Dictionary<string, RegionClient> _clients = [];
    private TwoRegions? _regions;
    private RegionOperator? _operator;

    internal TwoRegions Regions => _regions!;

    internal RegionOperator Operator => _operator!;

    internal IReadOnlyList<string> Acknowledged => [.. _clients.Values.SelectMany(c => c.Acknowledged)];

    public override async Task StartAsync()
    {
        _regions = await TwoRegions.StartAsync(TimeSpan.FromMilliseconds(20));
        foreach (var region in new[] { TwoRegions.A, TwoRegions.B })
        {
            _agents[region] = await Regions.StartAgentAsync(region, ConfigureAgent);
            _clients[region] = await Regions.ConnectAsync(region);
        }
        _operator = Regions.CreateOperator(TwoRegions.A);
    }

    public override async ValueTask DisposeAsync()
    {
        if (_regions is not null)
        {
            await _regions.DisposeAsync();
        }
    }

    /// <summary>
    /// Waits until one region accepts writes and the other one replicates from it. Clears the recorded writes from earlier tests.
    /// </summary>
    internal async Task<(RegionClient Active, RegionClient Standby)> ReadyAsync()
    {
        var active = "";
        await Eventually.TrueAsync(
            async () => await Operator.StatusAsync() is { ActiveRegion: { } region } status && status.LeaseHolder == (active = region),
            "a region is active", s_bound);
        var standby = active == TwoRegions.A ? TwoRegions.B : TwoRegions.A;
        await Regions.UntilAttachedAsync(active, standby);
        foreach (var client in _clients.Values)
        {
            client.Forget();
        }
        await AcceptsAsync(_clients[active]);
        return (_clients[active], _clients[standby]);
    }

    internal static Task AcceptsAsync(RegionClient client)
        => Eventually.HoldsAsync(() => client.WriteAsync(), $"region {client.Region} accepts writes", s_bound);

    internal Task NeedsOperatorAsync(RegionClient client)
        => Eventually.TrueAsync(() => _agents[client.Region].Attention is not null, $"region {client.Region} needs an operator", s_bound);

    /// <summary>Sets timeouts for a busy machine, where a process may have to wait several seconds for CPU time.</summary>
    internal static void Configure(RegionOptions options)
    {
        options.PromoteAutomatically = true;
        options.MaxLag = TimeSpan.FromMinutes(2);
        options.MaxPause = TimeSpan.FromSeconds(10);
        options.NodeTimeout = TimeSpan.FromSeconds(3);
    }

    private static void ConfigureAgent(RegionOptions options)
    {
        Configure(options);
        options.NodeTimeout = options.LeaseTtl / 2;
    }
}
