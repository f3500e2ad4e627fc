namespace AspireRedis.Coordination;

/// <summary>Specifies why a recurring job raises an alarm.</summary>
internal enum OverdueCause
{
    NotStarted,
    StillRunning,
    Skipped,
    GivenUp,
    Interrupted,
    UnknownTimeZone,
}

/// <summary>A job whose time for an alarm has passed, and the error of the run that has caused this.</summary>
internal sealed record OverdueJob(string Id, OverdueCause Cause, string? Error = null);

/// <summary>Decides whether the recurring jobs with one name are in trouble.</summary>
internal static class JobFindings
{
    private const int MaxNamed = 3;

    /// <param name="name">The name of the jobs.</param>
    /// <param name="overdue">The jobs whose time for an alarm has passed.</param>
    /// <param name="failed">The jobs whose last attempt has failed.</param>
    /// <param name="paused">The paused jobs.</param>
    public static IEnumerable<Finding> Of(string name, OverdueJob[] overdue, string[] failed, string[] paused)
    {
        if (OfOverdue(name, overdue) is { } alarm)
        {
            yield return alarm;
        }

        if (failed.Except(overdue.Select(job => job.Id)).ToArray() is [_, ..] retried)
        {
            var text = $"{SubjectOf(retried)} failed in the last attempt.";
            var finding = About(name, FindingSeverity.Notice, "Failed job", "failed-job", text);
            yield return finding with { Remedy = "Another attempt follows." };
        }

        if (paused.Length > 0)
        {
            var verb = paused.Length == 1 ? "is" : "are";
            var finding = About(name, FindingSeverity.Notice, "Paused job", "paused-job", $"{SubjectOf(paused)} {verb} paused.");
            yield return finding with
            {
                Remedy = "A paused job runs only on request, until you resume it.",
                Runbook = "paused-work",
                Parameters = new() { ["job"] = paused.Length == 1 ? paused[0] : name },
            };
        }
    }

    /// <summary>Returns the finding about the cause of the first job; null if there is no job.</summary>
    public static Finding? OfOverdue(string name, OverdueJob[] jobs)
    {
        if (jobs is not [var first, ..])
        {
            return null;
        }

        var (cause, remedy) = first.Cause switch
        {
            OverdueCause.NotStarted => ("did not start in time", "Check that its service runs, and has a free worker."),
            OverdueCause.StillRunning => ("did not finish in time", "Check the log of its service, or cancel the run."),
            OverdueCause.Skipped => ("skipped an occurrence", "The finding ends with the next success."),
            OverdueCause.GivenUp => ("gave up an occurrence", "Fix the error. The finding ends with the next success."),
            OverdueCause.Interrupted => ("had too many interruptions", "Check why its instances crash or lose their connection."),
            _ => ("cannot start in an unknown time zone", "Install the time zone, or change the schedule."),
        };
        var ids = jobs.Where(job => job.Cause == first.Cause).Select(job => job.Id).ToArray();
        var finding = About(name, FindingSeverity.Warning, "Overdue job", "overdue-job", $"{SubjectOf(ids)} {cause}.");
        return finding with { Key = $"{finding.Key}:{first.Cause}", Error = first.Error, Remedy = remedy };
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

    private static Finding About(string name, FindingSeverity severity, string title, string kind, string text)
    {
        return new Finding(severity, title, $"{kind}:{name}", text)
        {
            Runbook = "job-overdue",
            View = "jobs",
            Parameters = new() { ["job"] = name },
            IsVisibleInRedis = true,
        };
    }
}
