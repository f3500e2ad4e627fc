namespace AspireRedis.Coordination;

/// <summary>The record of the definition that is in force for a job name.</summary>
/// <remarks>
/// An instance that starts replaces the record, and the instances with this definition keep renewing it. If they have
/// all stopped, for example after a rollback, one of the remaining instances replaces it.
/// </remarks>
[LibraryRecord($"{RecordType.JobPrefix}declaration")]
internal sealed record RecurringJobDeclaration(
    string Class,
    string? Cron,
    string TimeZone,
    DateTimeOffset ExpiresAt = default);
