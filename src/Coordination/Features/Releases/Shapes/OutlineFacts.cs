using System.Globalization;
using System.Security.Cryptography;
using System.Text;

namespace AspireRedis.Coordination;

/// <summary>Reads what versions before 0.5.0 have stored in place of shapes: checksums, and the paths of properties.</summary>
internal sealed class OutlineFacts(List<Fact> facts)
{
    /// <summary>Gets the names of the records that the service has written, and of the events that it has handled.</summary>
    public IEnumerable<ValueName> Names =>
    [
        .. facts.Where(fact => fact.Kind == Fact.Record).Select(fact => new ValueName(StoredKind.Record, fact.Name)),
        .. facts.Where(fact => fact.Kind == Fact.Event).Select(fact => new ValueName(StoredKind.Event, fact.Name, fact.Stream)),
    ];

    /// <summary>Returns the classes with which the service has written records.</summary>
    public List<string> WritersOf(ValueName name)
    {
        var written = facts.Where(fact => fact.Kind == Fact.Record && name == new ValueName(StoredKind.Record, fact.Name));
        return [.. written.Select(fact => fact.Value)];
    }

    /// <summary>Returns true if an earlier release has used the same properties and version.</summary>
    public bool Contains(StoredClass own)
    {
        var outline = string.Join('\n', OutlineOf(own).Order(StringComparer.Ordinal));
        var hash = SHA256.HashData(Encoding.UTF8.GetBytes(outline));
        var checksum = $"{own.Version} {Convert.ToHexStringLower(hash, 0, 8)}";
        var kind = own.Name.Kind == StoredKind.Event ? Fact.Event : Fact.Properties;
        return facts.Contains(new Fact(kind, own.Name.Name, checksum, own.Name.Stream));
    }

    /// <summary>Returns the written paths that a class lacks, such as <c>$.lines[].sku</c>.</summary>
    public List<string> ListDroppedPaths(StoredClass own)
    {
        var version = own.Version.ToString(CultureInfo.InvariantCulture);
        var written = facts
            .Where(fact => fact.Kind == Fact.Paths && own.Name == new ValueName(StoredKind.Record, fact.Name) && fact.Value == version)
            .SelectMany(fact => fact.Stream.Split('\n'));
        var kept = OutlineOf(own).Select(line => line[..line.LastIndexOf(" (", StringComparison.Ordinal)]);
        return [.. written.Except(kept).Order(StringComparer.Ordinal)];
    }

    private static IReadOnlyList<string> OutlineOf(StoredClass own) => JsonOutline.Of(own.JsonOf(own.Version)!);
}
