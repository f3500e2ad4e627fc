namespace AspireRedis.Coordination;

/// <summary>Decides whether the workflows of another package are in trouble. This package knows only their counts.</summary>
internal static class WorkflowFindings
{
    /// <param name="noun">The other package's word for one workflow. It also selects the view and the runbook.</param>
    /// <param name="type">The name of their type.</param>
    /// <param name="stuck">The number that wait for an operator.</param>
    /// <param name="overdue">The number that should have continued. Only a service that has their steps can count them.</param>
    public static IEnumerable<Finding> Of(string noun, string type, long stuck, long overdue)
    {
        if (stuck > 0)
        {
            yield return About(FindingSeverity.Failure, "Stuck", Finding.Count(stuck, $"stuck {noun}")) with
            {
                Remedy = "Read the error, fix its cause, and retry.",
                Parameters = new() { ["name"] = type, ["status"] = "Stuck" },
                IsVisibleInRedis = true,
            };
        }

        if (overdue > 0)
        {
            yield return About(FindingSeverity.Warning, "Overdue", Finding.Count(overdue, $"overdue {noun}")) with
            {
                Remedy = "If somebody has deleted an event or a timer, retry.",
                Parameters = new() { ["name"] = type },
            };
        }

        Finding About(FindingSeverity severity, string title, string counted)
            => new(severity, title, $"{title}: {type}", $"The type {type} has {counted}.") { Runbook = $"{noun}-stuck", View = $"{noun}s" };
    }
}
