using System.Security.Cryptography;
using System.Text;

namespace AspireRedis.Coordination;

/// <summary>The services and classes that have used a name. Redis stores one pair on each line. Immutable.</summary>
internal sealed class OwnerList
{
    private readonly NameOwner[] _owners;

    private OwnerList(string version, NameOwner[] owners)
    {
        Version = version;
        _owners = owners;
    }

    public string Version { get; }

    public static OwnerList Parse(StoredValue stored)
    {
        var lines = stored.Value is { } text ? Encoding.UTF8.GetString(text.Span).Split('\n') : [];
        var owners = lines.Select(line => line.Split('\t')).Select(parts => new NameOwner(parts[0], parts[^1]));
        return new OwnerList(stored.Version, [.. owners]);
    }

    public bool Contains(NameOwner owner) => _owners.Contains(owner);

    /// <summary>Returns the first owner if the list has only other services with other classes; otherwise, null.</summary>
    public NameOwner? FindRival(NameOwner owner) => IsRelatedTo(owner) ? null : _owners.FirstOrDefault();

    /// <summary>Returns true if this copy has an owner that the original has lost, in a failover or a restore.</summary>
    public bool HasOwnerUnknownTo(OwnerList original) => !Array.TrueForAll(_owners, original.IsRelatedTo);

    public OwnerList With(NameOwner owner) => With([owner]);

    public OwnerList With(OwnerList other) => With(other._owners);

    public StoredValue ToStored() => new(Version, Format(_owners));

    private static byte[] Format(NameOwner[] owners)
        => Encoding.UTF8.GetBytes(string.Join('\n', owners.Select(owner => $"{owner.Service}\t{owner.Class}")));

    private bool IsRelatedTo(NameOwner owner) => Array.Exists(_owners, owner.HasServiceOrClassOf);

    private OwnerList With(NameOwner[] added)
    {
        if (Array.TrueForAll(added, Contains))
        {
            return this;
        }

        // Equal lists get equal versions; see NameClaim.
        NameOwner[] owners = [.. _owners.Union(added)];
        var version = Convert.ToHexStringLower(SHA256.HashData(Format(owners)), 0, StoredValue.VersionLength / 2);
        return new OwnerList(version, owners);
    }
}
