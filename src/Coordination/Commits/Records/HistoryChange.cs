using System.Security.Cryptography;
using System.Text;
using AspireRedis.Coordination.Connection;

namespace AspireRedis.Coordination;

/// <summary>An entry of a <see cref="ChangeStream"/>. It only names a record, because projections read the history themselves.</summary>
/// <param name="Hash">The hash of the record's id. The id can be personal data, and the entry outlives the record.</param>
/// <param name="Crc">The checksum that selects the id's partition, whatever the number of partitions.</param>
/// <param name="DeletedEvents">The length of the history if it was deleted; otherwise, 0.</param>
internal sealed record HistoryChange(string Hash, int Crc, long DeletedEvents = 0)
{
    /// <summary>Gets the name of the <see cref="DeletedHistory"/>; null if no history was kept.</summary>
    public string? KeptAs { get; init; }

    public static HistoryChange Of(string id)
    {
        var hash = SHA256.HashData(Encoding.UTF8.GetBytes(id));
        var crc = KeySlot.Crc16(Encoding.UTF8.GetBytes(Partitions.KeyIn(id)));
        return new HistoryChange(Convert.ToHexStringLower(hash, 0, 12), crc);
    }

    public static string IdPrefixOf(RecordType type, string tag) => $"{type.Name}:id:{tag}:";

    /// <summary>Returns the key that contains the record's id for as long as its history exists.</summary>
    public string IdKeyIn(RecordType type) => IdPrefixOf(type, TagIn(type)) + Hash;

    /// <summary>Returns the key that contains the name of the id's latest <see cref="DeletedHistory"/>, until both expire.</summary>
    public string LastDeletionKeyIn(RecordType type) => $"{IdKeyIn(type)}:deleted";

    /// <summary>Returns the partition in which a type stores the record with this id.</summary>
    public string TagIn(RecordType type) => type.Layout.Tags[Crc % type.Layout.Tags.Count];
}
