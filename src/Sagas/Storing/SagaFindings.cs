namespace AspireRedis.Coordination;

/// <summary>Decides whether the sagas of a type are in trouble.</summary>
internal static class SagaFindings
{
    /// <summary>The view of the page that shows sagas.</summary>
    public const string View = "sagas";

    private static readonly TimeSpan s_overdueAfter = TimeSpan.FromMinutes(15);
    private static readonly SagaStatus[] s_active = [SagaStatus.Running, SagaStatus.Waiting, SagaStatus.Undoing];

    /// <summary>Returns the findings that need none of the application's classes.</summary>
    public static async Task<IEnumerable<Finding>> ExamineAsync(SagaStore store, CancellationToken cancellationToken)
    {
        var stuck = await store.CountAsync(SagaStatus.Stuck, cancellationToken: cancellationToken).ConfigureAwait(false);
        return OfStuck(store.Type, stuck);
    }

    /// <summary>Also finds overdue sagas. Only a service that has their steps knows the time limits.</summary>
    public static async Task<IEnumerable<Finding>> ExamineAsync(SagaWriter saga, DateTimeOffset now, CancellationToken cancellationToken)
    {
        var store = saga.Store;
        var findings = await ExamineAsync(store, cancellationToken).ConfigureAwait(false);

        // A saga is overdue if, for example, an operator has deleted its timer or its event.
        var deadline = now - s_overdueAfter - saga.Definition.Steps.Max(step => step.Options.Timeout);
        var queries = s_active.Select(status => store.CountAsync(status, step: null, deadline, cancellationToken));
        var overdue = await Task.WhenAll(queries).ConfigureAwait(false);
        return findings.Concat(OfOverdue(store.Type.Name, overdue.Sum()));
    }

    public static IEnumerable<Finding> OfStuck(SagaLayout type, long count)
    {
        if (count == 0)
        {
            yield break;
        }

        var text = $"The type {type.Name} has {Finding.Count(count, "stuck saga")}.";
        yield return new Finding(FindingSeverity.Failure, "Stuck", $"stuck-sagas:{type.Name}", text)
        {
            Remedy = type.IsFormer
                ? "No service runs its steps any more. Add the saga again, and then repair it."
                : "Read the error, fix its cause, and retry.",
            Runbook = "saga-stuck",
            View = View,
            Parameters = new() { ["name"] = type.Name, ["status"] = nameof(SagaStatus.Stuck) },
            IsVisibleInRedis = true,
        };
    }

    private static IEnumerable<Finding> OfOverdue(string type, long count)
    {
        if (count == 0)
        {
            yield break;
        }

        var text = $"The type {type} has {Finding.Count(count, "overdue saga")}.";
        yield return new Finding(FindingSeverity.Warning, "Overdue", $"overdue-sagas:{type}", text)
        {
            Remedy = "If somebody has deleted an event or a timer, retry.",
            Runbook = "saga-stuck",
            View = View,
            Parameters = new() { ["name"] = type },
        };
    }
}
