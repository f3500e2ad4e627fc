using System.Globalization;
using AspireRedis.LocalServers;
using AspireRedis.Topology;

namespace AspireRedis.Chaos.Regions;

/// <summary>
/// Contains the network links that drills cut: between the regions, from each region to each witness, and from customers to each region.
/// Each region contains one witness, and the third witness is outside both regions.
/// </summary>
internal sealed class RegionLines(LocalRegions regions, IReadOnlyList<string> names) : IAsyncDisposable
{
    /// <summary>The name of a place outside both regions, which has its own links to the witnesses.</summary>
    public const string Operator = "operator";

    /// <summary>The index of the witness outside both regions.</summary>
    public const int OuterWitness = 2;

    private readonly Dictionary<string, RegionLink[]> _witnesses = names.Append(Operator).ToDictionary(n => n,
        _ => regions.Witnesses.Topology.LockNodes.Select(_ => new RegionLink()).ToArray());

    private readonly Dictionary<string, RegionLink> _customers = names.ToDictionary(n => n, _ => new RegionLink());

    /// <summary>Returns the connection string that a region uses to connect to the witnesses.</summary>
    public string WitnessesOf(string region)
        => regions.Witnesses.Topology.LockNodes.Index().Aggregate(regions.Witnesses.Topology.LockNodesConnectionString,
            (text, node) => text.Replace($"{node.Item.Address}", $"{_witnesses[region][node.Index].Add(node.Item.Address)}", StringComparison.Ordinal));

    /// <summary>Returns the URL that customers use to connect to a service in a region.</summary>
    public Uri DoorOf(string region, Uri service)
        => new(string.Create(CultureInfo.InvariantCulture, $"http://{_customers[region].Add(new RedisAddress(service.Host, service.Port))}"));

    /// <summary>Cuts the link between the regions until the result is disposed.</summary>
    /// <param name="withWitnesses">Whether to also cut each region off from the witness in the other region.</param>
    public IDisposable CutBetween(bool withWitnesses)
        => new Cutting([regions.Link, .. withWitnesses ? [_witnesses[names[0]][1], _witnesses[names[1]][0]] : Array.Empty<RegionLink>()]);

    /// <summary>Cuts a region off from all witnesses until the result is disposed.</summary>
    public IDisposable CutFromWitnesses(string region) => new Cutting(_witnesses[region]);

    /// <summary>Cuts a region off from the witness outside both regions until the result is disposed.</summary>
    public IDisposable CutFromOuterWitness(string region) => new Cutting([_witnesses[region][OuterWitness]]);

    /// <summary>Cuts customers off from a region until the result is disposed.</summary>
    public IDisposable CutFromCustomers(string region) => new Cutting([_customers[region]]);

    public async ValueTask DisposeAsync()
    {
        foreach (var line in _witnesses.Values.SelectMany(w => w).Concat(_customers.Values))
        {
            await line.DisposeAsync();
        }
    }

    private sealed class Cutting : IDisposable
    {
        private readonly IReadOnlyList<RegionLink> _lines;

        public Cutting(IReadOnlyList<RegionLink> lines)
        {
            _lines = lines;
            foreach (var line in lines)
            {
                line.Cut();
            }
        }

        public void Dispose()
        {
            foreach (var line in _lines)
            {
                line.Heal();
            }
        }
    }
}
