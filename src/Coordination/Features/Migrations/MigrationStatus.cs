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

    /// <summary>Gets the description without <see cref="Error"/>; null in a report of version 0.3 of the library.</summary>
    [JsonInclude]
    internal string? Summary { get; init; }

    /// <inheritdoc cref="Finding.Error"/>
    [JsonInclude]
    internal string? Error { get; init; }

    /// <summary>Gets the identifier of the reason for the state, such as <c>paused-job</c>; null if there is only one.</summary>
    internal string? Cause { get; init; }

    internal static MigrationStatus Of(string recordName, MigrationState state, string text, string? error = null)
        => new(recordName, state, error is null ? text : $"{text.TrimEnd('.')}: {error}") { Summary = text, Error = error };
}

/// <summary>Describes a record that cannot be migrated.</summary>
/// <param name="Id">The id of the record.</param>
/// <param name="Reason">The message of the exception.</param>
public sealed record BlockingRecord(string Id, string Reason)
{
    /// <summary>Gets the reason without the application's words; null if version 0.3 of the library has stored it.</summary>
    [JsonInclude]
    internal string? Summary { get; init; }

    /// <summary>Gets the name of the record's type, whose values the reason can quote; null like <see cref="Summary"/>.</summary>
    [JsonInclude]
    internal string? RecordName { get; init; }

    /// <summary>Describes a failure without the application's words. The library quotes these only together with their exception.</summary>
    internal static string Summarize(Exception cause) => cause is InvalidDataException { InnerException: null }
        ? cause.Message
        : $"The cause is {(cause.InnerException ?? cause).GetType().Name}.";
}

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
