using System.Globalization;
using System.Net;

namespace AspireRedis.Coordination.Connection;

/// <summary>One node's report about its cluster (<c>CLUSTER NODES</c>). Immutable.</summary>
/// <param name="ReporterId">The ID of the node that sent the report.</param>
/// <param name="Nodes">All nodes that the reporting node knows, including itself.</param>
internal sealed record ClusterView(string ReporterId, IReadOnlyList<ClusterNodeState> Nodes)
{
    /// <summary>Gets the time at which this process requested the report, as a timestamp of its clock.</summary>
    public long At { get; init; }

    /// <summary>Gets the time on the reporting node's clock, in milliseconds since 1970.</summary>
    public long ReporterTime { get; init; }

    /// <summary>Gets the node that sent the report.</summary>
    public ClusterNodeState Self => Nodes.First(node => node.IsSelf);

    /// <summary>Gets the number of slots whose primary has not failed.</summary>
    public int ServedSlots => Nodes
        .Where(node => node.IsPrimary && !node.IsFailed)
        .SelectMany(node => node.Slots)
        .Sum(range => range.Last - range.First + 1);

    public static async Task<ClusterView> ReadAsync(NodeLink node, CancellationToken cancellationToken)
    {
        var reply = await node.ExecuteAsync(cancellationToken, "CLUSTER", "NODES").ConfigureAwait(false);
        return Parse((string)reply!, node.Node);
    }

    /// <summary>Reads a node's report together with the times that show how recent its knowledge is.</summary>
    public static async Task<ClusterView> ReadWithTimesAsync(
        NodeLink node,
        TimeProvider clock,
        CancellationToken cancellationToken)
    {
        var at = clock.GetTimestamp();
        var replies = await node.PipelineAsync(cancellationToken, ["CLUSTER", "NODES"], ["TIME"]).ConfigureAwait(false);
        if (replies is not [string nodes, object?[] and [string seconds, string microseconds]])
        {
            throw new FormatException("The replies to CLUSTER NODES and TIME have an unknown format.");
        }

        var time = long.Parse(seconds, CultureInfo.InvariantCulture) * 1000;
        time += long.Parse(microseconds, CultureInfo.InvariantCulture) / 1000;
        return Parse(nodes, node.Node) with { At = at, ReporterTime = time };
    }

    /// <summary>Returns the time since a node last answered, as far as the reporting node knows.</summary>
    public TimeSpan TimeSinceReplyOf(ClusterNodeState node)
        => node.IsSelf ? TimeSpan.Zero : TimeSpan.FromMilliseconds(Math.Max(0, ReporterTime - node.LastReplyTime));

    /// <summary>Parses a reply to <c>CLUSTER NODES</c>.</summary>
    /// <param name="text">The reply.</param>
    /// <param name="reporter">
    /// The address of the node that replied. The reply lacks this address if the node does not know it.
    /// </param>
    /// <exception cref="FormatException">The reply is invalid.</exception>
    public static ClusterView Parse(string text, EndPoint reporter)
    {
        ArgumentNullException.ThrowIfNull(text);

        var nodes = text
            .Split('\n', StringSplitOptions.RemoveEmptyEntries)
            .Select(line => ClusterNodeState.Parse(line, reporter))
            .ToList();
        var self = nodes.Find(node => node.IsSelf)
            ?? throw new FormatException("The reply to CLUSTER NODES has no line with the flag 'myself'.");
        return new ClusterView(self.Id, nodes);
    }
}

/// <summary>The description of one node in a <see cref="ClusterView"/>. Immutable.</summary>
/// <param name="Id">The ID of the node. It changes only if the node loses its configuration file.</param>
/// <param name="Address">
/// The address of the node, including its host name if it announces one; null if the address is not known.
/// </param>
/// <param name="Flags">The flags of the node, such as <c>master</c> or <c>fail</c>.</param>
/// <param name="PrimaryId">The ID of the primary from which the node replicates; null if the node is a primary.</param>
/// <param name="Epoch">
/// The configuration epoch. If two nodes claim the same slot, the one with the higher epoch serves it.
/// </param>
/// <param name="Slots">The slot ranges that the node serves.</param>
internal sealed record ClusterNodeState(
    string Id,
    EndPoint? Address,
    string[] Flags,
    string? PrimaryId,
    long Epoch,
    IReadOnlyList<(int First, int Last)> Slots)
{
    /// <summary>Gets a value indicating whether the reporting node is connected to this node.</summary>
    public bool IsConnected { get; init; }

    /// <summary>
    /// Gets the slots that the node is sending to another node key by key. Only the node itself reports them.
    /// </summary>
    public IReadOnlyList<int> MovingSlots { get; init; } = [];

    /// <summary>Gets the time of the node's last reply, in milliseconds since 1970; 0 if there was none.</summary>
    public long LastReplyTime { get; init; }

    public bool IsSelf => Has("myself");

    public bool IsPrimary => Has("master");

    /// <summary>Gets a value indicating whether a majority of the primaries considers the node down.</summary>
    public bool IsFailed => Has("fail");

    /// <summary>Gets a value indicating whether at least the reporting node considers the node down.</summary>
    public bool IsSuspected => IsFailed || Has("fail?");

    /// <summary>
    /// Gets a value indicating whether the node is still joining the cluster or has no known address.
    /// </summary>
    public bool IsUnknown => Address is null || Has("handshake") || Has("noaddr");

    /// <summary>Gets the name by which a primary lists this node as its replica: <c>host:port</c>.</summary>
    public string Name => Address switch
    {
        IPEndPoint ip => string.Create(CultureInfo.InvariantCulture, $"{ip.Address}:{ip.Port}"),
        DnsEndPoint name => string.Create(CultureInfo.InvariantCulture, $"{name.Host}:{name.Port}"),
        _ => "",
    };

    public bool Serves(int slot) => IsPrimary && Slots.Any(range => slot >= range.First && slot <= range.Last);

    /// <exception cref="FormatException">The line is invalid.</exception>
    public static ClusterNodeState Parse(string line, EndPoint reporter)
    {
        // The format is "ID HOST:PORT@BUS[,NAME] FLAGS PRIMARY PING PONG EPOCH LINK SLOT...". A slot is "1" or "1-5",
        // or "[1->-ID]" during its migration.
        var words = line.Split(' ', StringSplitOptions.RemoveEmptyEntries);
        if (words.Length < 8 || !long.TryParse(words[6], CultureInfo.InvariantCulture, out var epoch))
        {
            throw new FormatException($"Invalid line in the reply to CLUSTER NODES: '{line}'.");
        }

        var flags = words[2].Split(',');
        var address = ParseAddress(words[1], flags.Contains("myself") ? reporter : null);
        var primaryId = words[3] == "-" ? null : words[3];
        var slotWords = words[8..];
        var slots = slotWords
            .Where(word => word[0] != '[')
            .Select(ParseRange);
        var movingSlots = slotWords
            .Where(word => word.Contains("->-", StringComparison.Ordinal))
            .Select(word => ParseSlot(word[1..].Split('-')[0]));

        return new ClusterNodeState(words[0], address, flags, primaryId, epoch, [.. slots])
        {
            IsConnected = words[7] == "connected",
            LastReplyTime = long.TryParse(words[5], NumberStyles.None, CultureInfo.InvariantCulture, out var time) ? time : 0,
            MovingSlots = [.. movingSlots],
        };
    }

    /// <param name="text">The address in the format <c>HOST:PORT@BUS[,NAME]</c>.</param>
    /// <param name="ifHostIsMissing">The address to use if the text has no host.</param>
    private static EndPoint? ParseAddress(string text, EndPoint? ifHostIsMissing)
    {
        var parts = text.Split(',');
        var hostAndPort = parts[0].Split('@')[0];
        var colon = hostAndPort.LastIndexOf(':');
        if (colon < 0)
        {
            return null;
        }

        var node = colon == 0 ? ifHostIsMissing : NodeAddress.Parse(hostAndPort[..colon], hostAndPort[(colon + 1)..]);
        if (node is IPEndPoint { Port: 0 } or DnsEndPoint { Port: 0 })
        {
            return null;
        }

        // Newer versions may add further fields in the form KEY=VALUE.
        var name = parts.ElementAtOrDefault(1);
        if (node is IPEndPoint ip && !string.IsNullOrEmpty(name) && !name.Contains('='))
        {
            return new NamedEndPoint(ip.Address, ip.Port, name);
        }

        return node;
    }

    private static (int First, int Last) ParseRange(string text)
    {
        var bounds = text.Split('-', 2);
        return (ParseSlot(bounds[0]), ParseSlot(bounds[^1]));
    }

    private static int ParseSlot(string text)
    {
        if (!int.TryParse(text, CultureInfo.InvariantCulture, out var slot) || slot is < 0 or >= KeySlot.Count)
        {
            throw new FormatException($"Invalid slot '{text}'.");
        }

        return slot;
    }

    private bool Has(string flag) => Array.IndexOf(Flags, flag) >= 0;
}
