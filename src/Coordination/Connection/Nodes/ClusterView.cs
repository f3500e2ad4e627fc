using System.Globalization;
using System.Net;

namespace AspireRedis.Coordination.Connection;

/// <summary>One node's report about its cluster (<c>CLUSTER NODES</c>). Immutable.</summary>
/// <param name="ReporterId">The ID of the node that sent the report.</param>
/// <param name="Nodes">All nodes that the reporting node knows, including itself.</param>
internal sealed record ClusterView(string ReporterId, IReadOnlyList<ClusterNodeState> Nodes)
{
    /// <summary>Gets the node that sent the report.</summary>
    public ClusterNodeState Self => Nodes.First(n => n.IsSelf);

    /// <summary>Gets the number of slots whose primary has not failed.</summary>
    public int ServedSlots => Nodes.Where(n => n is { IsPrimary: true, IsFailed: false }).Sum(n => n.Slots.Sum(r => r.Last - r.First + 1));

    public static async Task<ClusterView> ReadAsync(NodeLink node, CancellationToken cancellationToken)
        => Parse((string)(await node.ExecuteAsync(cancellationToken, "CLUSTER", "NODES").ConfigureAwait(false))!, node.Node);

    /// <summary>Parses a reply to <c>CLUSTER NODES</c>.</summary>
    /// <param name="text">The reply.</param>
    /// <param name="speaker">The address of the node that replied. The reply lacks this address if the node does not know it.</param>
    /// <exception cref="FormatException">The reply is invalid.</exception>
    public static ClusterView Parse(string text, EndPoint speaker)
    {
        ArgumentNullException.ThrowIfNull(text);
        var nodes = text.Split('\n', StringSplitOptions.RemoveEmptyEntries).Select(line => ClusterNodeState.Parse(line, speaker)).ToList();
        return new(nodes.Find(n => n.IsSelf)?.Id ?? throw new FormatException("The reply does not contain the node that sent it."), nodes);
    }
}

/// <summary>The description of one node in a <see cref="ClusterView"/>. Immutable.</summary>
/// <param name="Id">The ID of the node. It changes only if the node loses its configuration file.</param>
/// <param name="Address">The address of the node, including its host name if it announces one; null if the address is not known.</param>
/// <param name="Flags">The flags of the node, such as <c>master</c> or <c>fail</c>.</param>
/// <param name="PrimaryId">The ID of the primary from which the node replicates; null if the node is a primary.</param>
/// <param name="Epoch">The configuration epoch. If two nodes claim the same slot, the one with the higher epoch serves it.</param>
/// <param name="Slots">The slot ranges that the node serves.</param>
internal sealed record ClusterNodeState(
    string Id, EndPoint? Address, string[] Flags, string? PrimaryId, long Epoch, IReadOnlyList<(int First, int Last)> Slots)
{
    /// <summary>Gets a value indicating whether the reporting node is connected to this node.</summary>
    public bool IsConnected { get; init; }

    /// <summary>Gets the slots that the node is sending to another node key by key. Only the node itself reports them.</summary>
    public IReadOnlyList<int> MovingSlots { get; init; } = [];

    public bool IsSelf => Has("myself");

    public bool IsPrimary => Has("master");

    /// <summary>Gets a value indicating whether a majority of the primaries considers the node down.</summary>
    public bool IsFailed => Has("fail");

    /// <summary>Gets a value indicating whether the node is still joining the cluster or has no known address.</summary>
    public bool IsUnknown => Address is null || Has("handshake") || Has("noaddr");

    /// <summary>Gets the name by which a primary lists this node as its replica: <c>host:port</c>.</summary>
    public string Name => Address switch
    {
        IPEndPoint ip => string.Create(CultureInfo.InvariantCulture, $"{ip.Address}:{ip.Port}"),
        DnsEndPoint name => string.Create(CultureInfo.InvariantCulture, $"{name.Host}:{name.Port}"),
        _ => "",
    };

    public bool Serves(int slot) => IsPrimary && Slots.Any(r => slot >= r.First && slot <= r.Last);

    /// <exception cref="FormatException">The line is invalid.</exception>
    public static ClusterNodeState Parse(string line, EndPoint speaker)
    {
        // The format is "ID HOST:PORT@BUS[,NAME] FLAGS PRIMARY PING PONG EPOCH LINK SLOT...". A slot is "1" or "1-5", or "[1->-ID]" during
        // its migration.
        var words = line.Split(' ', StringSplitOptions.RemoveEmptyEntries);
        if (words.Length < 8 || !long.TryParse(words[6], CultureInfo.InvariantCulture, out var epoch))
        {
            throw new FormatException($"Invalid line in the reply to CLUSTER NODES: '{line}'.");
        }
        var flags = words[2].Split(',');
        var names = words[1].Split(',');
        var address = names[0].Split('@')[0];
        var colon = address.LastIndexOf(':');
        var node = colon < 0 ? null
            : colon == 0 && Array.IndexOf(flags, "myself") >= 0 ? speaker
            : NodeAddress.Parse(address[..colon], address[(colon + 1)..]);
        // Newer versions may add further fields in the form KEY=VALUE.
        if (node is IPEndPoint ip && names is [_, { Length: > 0 } name, ..] && !name.Contains('='))
        {
            node = new NamedEndPoint(ip.Address, ip.Port, name);
        }
        return new(words[0], node is IPEndPoint { Port: 0 } or DnsEndPoint { Port: 0 } ? null : node, flags,
            words[3] == "-" ? null : words[3], epoch, [.. words.Skip(8).Where(w => w[0] != '[').Select(Range)])
        {
            IsConnected = words[7] == "connected",
            MovingSlots = [.. words.Skip(8).Where(w => w.Contains("->-", StringComparison.Ordinal)).Select(w => Slot(w[1..].Split('-')[0]))],
        };
    }

    private static (int First, int Last) Range(string text)
    {
        var dash = text.IndexOf('-', StringComparison.Ordinal);
        var first = Slot(dash < 0 ? text : text[..dash]);
        return (first, dash < 0 ? first : Slot(text[(dash + 1)..]));
    }

    private static int Slot(string text)
        => int.TryParse(text, CultureInfo.InvariantCulture, out var slot) && slot is >= 0 and < KeySlot.Count ? slot
            : throw new FormatException($"Invalid slot '{text}'.");

    private bool Has(string flag) => Array.IndexOf(Flags, flag) >= 0;
}
