using System.Globalization;
using System.Net;

namespace AspireRedis.Coordination.Connection;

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
    IReadOnlyList<SlotRange> Slots)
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

    public bool Serves(int slot) => IsPrimary && Slots.Any(range => range.Contains(slot));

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

    private static SlotRange ParseRange(string text)
    {
        var bounds = text.Split('-', 2);
        return new(ParseSlot(bounds[0]), ParseSlot(bounds[^1]));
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
