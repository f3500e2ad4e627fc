namespace AspireRedis.Coordination;

/// <summary>Decides how urgent an unfinished projection or migration is.</summary>
internal static class ProjectionFindings
{
    public static Finding Of(MigrationStatus status)
    {
        var needsHelp = status.State is MigrationState.Blocked or MigrationState.Outdated;
        return ServiceFindings.OfWork(status.Description) with
        {
            Severity = needsHelp ? FindingSeverity.Failure : FindingSeverity.Warning,
            Title = needsHelp ? $"{status.State}" : "Building",
            Key = $"{status.State}: {status.RecordName}",
            Runbook = needsHelp ? "blocked-records" : null,

            // The group of a projection has the name of its record type.
            Parameters = new() { ["group"] = status.RecordName },
        };
    }
}
