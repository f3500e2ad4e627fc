using System.Text.Json.Serialization;

namespace AspireRedis.Coordination;

/// <summary>Describes an unfinished migration.</summary>
/// <param name="RecordName">The name of the record type.</param>
/// <param name="State">The state.</param>
/// <param name="Description">A text for operators: the purpose of the migration, its progress, and what they must do.</param>
public sealed record MigrationStatus(string RecordName, MigrationState State, string Description)
{
    /// <summary>Gets the number of records that the migration has checked.</summary>
    public long CheckedRecords { get; init; }

    /// <summary>Gets up to 100 records that cannot be migrated. Others may appear after you have repaired these.</summary>
    public IReadOnlyList<BlockingRecord> BlockingRecords { get; init; } = [];
}

/// <summary>Describes a record that cannot be migrated.</summary>
/// <param name="Id">The id of the record.</param>
/// <param name="Reason">The message of the exception.</param>
public sealed record BlockingRecord(string Id, string Reason);

/// <summary>Specifies why a migration is unfinished.</summary>
[JsonConverter(typeof(JsonStringEnumConverter<MigrationState>))]
public enum MigrationState
{
    /// <summary>A running instance that may write the type does not have the new declaration yet.</summary>
    Waiting,

    /// <summary>The migration is changing the records, or is about to start.</summary>
    Running,

    /// <summary>Some records need a repair, or the migration's job has failed or is paused.</summary>
    Blocked,

    /// <summary>This instance's code or configuration must be updated, usually because newer code has changed the type.</summary>
    Outdated,
}
