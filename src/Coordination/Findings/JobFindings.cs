namespace AspireRedis.Coordination;

/// <summary>Decides whether the recurring jobs with one name are in trouble. Each method takes their ids.</summary>
internal static class JobFindings
{
    private const int MaxNamed = 3;

    /// <param name="name">The name of the jobs.</param>
    /// <param name="overdue">The jobs whose time for an alarm has passed.</param>
    /// <param name="failed">The jobs whose last attempt has failed.</param>
    /// <param name="paused">The paused jobs.</param>
    public static IEnumerable<Finding> Of(string name, string[] overdue, string[] failed, string[] paused)
    {
        if (OfOverdue(name, overdue) is { } alarm)
        {
            yield return alarm;
        }

        if (failed.Except(overdue).ToArray() is [_, ..] retried)
        {
            var finding = About(name, FindingSeverity.Notice, "Failed job", $"{SubjectOf(retried)} failed in the last attempt.");
            yield return finding with { Remedy = "Another attempt follows." };
        }

        if (paused.Length > 0)
        {
            var verb = paused.Length == 1 ? "is" : "are";
            var finding = About(name, FindingSeverity.Notice, "Paused job", $"{SubjectOf(paused)} {verb} paused.");
            yield return finding with
            {
                Remedy = "A paused job runs only on request, until you resume it.",
                Runbook = "paused-work",
                Parameters = new() { ["job"] = paused.Length == 1 ? paused[0] : name },
            };
        }
    }

    public static Finding? OfOverdue(string name, string[] ids)
    {
        if (ids.Length == 0)
        {
            return null;
        }

        var text = "These jobs are overdue, have an unknown time zone, keep being interrupted, or have not succeeded since an "
            + $"occurrence was skipped or given up: {string.Join(", ", ids)}.";
        return About(name, FindingSeverity.Warning, "Overdue job", text) with { Remedy = "Their last runs show the cause." };
    }

    private static string SubjectOf(string[] ids)
    {
        if (ids is [var only])
        {
            return $"The job {only}";
        }

        var others = ids.Length > MaxNamed ? " and others" : "";
        return $"The jobs {string.Join(", ", ids.Take(MaxNamed))}{others}";
    }

    private static Finding About(string name, FindingSeverity severity, string title, string text)
    {
        return new Finding(severity, title, $"{title}: {name}", text)
        {
            Runbook = "job-overdue",
            View = "jobs",
            Parameters = new() { ["job"] = name },
            IsVisibleInRedis = true,
        };
    }
}
