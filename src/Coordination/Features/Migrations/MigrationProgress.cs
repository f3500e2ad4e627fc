using System.Text.Json.Serialization;

namespace AspireRedis.Coordination;

/// <summary>The stored state of a migration, from which any instance can continue it.</summary>
/// <param name="Changes">The <see cref="RecordType.Changes"/> of the code that runs the migration.</param>
internal sealed record MigrationProgress(string Changes)
{
    public const int MaxBlockingRecords = 100;

    /// <summary>Gets or sets the position of the scan. The stored format has its parts as the next three properties.</summary>
    [JsonIgnore]
    public ScanPosition Position
    {
        get => new(Servers, Cursor, HasScanEnded);
        set => (Servers, Cursor, HasScanEnded) = value;
    }

    /// <summary>Gets the id of the scan in the catalogs; null if version 0.3 of the library has begun it.</summary>
    public string? ScanId { get; init; }

    public string? Servers { get; set; }

    public string? Cursor { get; set; }

    public bool HasScanEnded { get; set; }

    public long CheckedRecords { get; set; }

    public List<BlockingRecord> BlockingRecords { get; set; } = [];

    /// <summary>Gets or sets a value indicating whether the scan has found more blocking records than the list can hold.</summary>
    public bool HasUnlistedRecords { get; set; }

    public void Add(List<BlockingRecord> found)
    {
        var all = BlockingRecords.UnionBy(found, record => record.Id).ToList();
        HasUnlistedRecords |= all.Count > MaxBlockingRecords;
        BlockingRecords = [.. all.Take(MaxBlockingRecords)];
    }
}

[JsonSerializable(typeof(MigrationProgress))]
internal sealed partial class MigrationJson : JsonSerializerContext;
