namespace AspireRedis.Coordination;

/// <summary>Decides how urgent an unfinished migration or build of a projection is.</summary>
internal static class MigrationFindings
{
    public static Finding Of(MigrationStatus status)
    {
        var needsHelp = status.State is MigrationState.Blocked or MigrationState.Outdated;
        var severity = needsHelp ? FindingSeverity.Failure : FindingSeverity.Warning;
        var title = needsHelp ? $"{status.State}" : "Building";

        // A build is one trouble, however far each instance has seen it.
        var cause = status is { State: not MigrationState.Running, Cause: { } known } ? $":{known}" : "";
        return new Finding(severity, title, $"records:{status.RecordName}:{status.State}{cause}", status.Summary ?? status.Description)
        {
            Error = status.Error,
            Runbook = needsHelp ? "blocked-records" : null,

            // The group of a projection has the name of its record type.
            Parameters = new() { ["group"] = status.RecordName },
        };
    }
}
