using AspireRedis.Coordination;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>Selects a saga. The numbers identify the step and the attempt that the operator has seen.</summary>
internal sealed record SagaRequest(string Name, string Id, int Visit, int Calls = 0) : IActionRequest
{
    string IActionRequest.Rule => $"Sagas(\"{Name}\")";
}

/// <param name="Name">The name of the saga type.</param>
/// <param name="Status">The status of the sagas.</param>
/// <param name="Step">Their step; null for any step.</param>
/// <param name="Ids">The sagas that the operator has counted. Others are not selected, unless this is null.</param>
internal sealed record AllSagasRequest(string Name, SagaStatus Status, string? Step = null, string[]? Ids = null) : IActionRequest
{
    string IActionRequest.Rule => $"Sagas(\"{Name}\")";
}

/// <summary>Shows and repairs the sagas of all services.</summary>
internal static class SagaPage
{
    /// <summary>
    /// Returns one saga if the query has an id. Otherwise, returns the saga counts and a page of the sagas with the
    /// requested status.
    /// </summary>
    public static async Task<object> GetAsync(PageScope scope)
    {
        var query = scope.Query;
        var store = Open(scope, scope.Require("name"));
        scope.LogRead();
        if (query["id"] is [{ } id])
        {
            return await DescribeAsync(scope, store, id).ConfigureAwait(false);
        }

        var status = scope.Parse<SagaStatus>("status");
        var byStatus = Enum.GetValues<SagaStatus>().Select(other => CountAsync(other, step: null));
        var page = await store.ListAsync(status, query["step"], query["cursor"], scope.Aborted).ConfigureAwait(false);

        // After a rollback, sagas can be at a step that no instance reports.
        var steps = store.Type.Steps.Union(page.Items.Select(saga => saga.Step).OfType<string>());
        var byStep = steps.Select(step => CountAsync(status, step));
        var counts = await Task.WhenAll(byStatus.Concat(byStep)).ConfigureAwait(false);
        return new { counts, Items = page.Items.Select(Summarize), page.Next };

        async Task<object> CountAsync(SagaStatus counted, string? step)
        {
            var count = await store.CountAsync(counted, step, dueBefore: null, scope.Aborted).ConfigureAwait(false);
            return new { Status = counted, step, count };
        }
    }

    public static async Task<object> RepairAsync(PageScope scope, SagaRequest request, SagaRepair repair)
    {
        var store = Open(scope, request.Name);
        var saga = await store.GetAsync(request.Id, scope.Aborted).ConfigureAwait(false);
        var isForStep = repair is SagaRepair.Retry or SagaRepair.Skip;
        if (saga is not { HasEnded: false } || (isForStep && saga.Record.Visit != request.Visit))
        {
            throw PageProblem.Conflict("The saga has moved on in the meantime. Look at it again.");
        }

        if (repair == SagaRepair.Cancel && saga.IsTooLateToCancel)
        {
            throw PageProblem.Conflict("It is too late to cancel the saga, because its last step has succeeded.");
        }

        await store.RepairAsync(request.Id, new SeenPosition(request.Visit, request.Calls), repair, scope.Aborted).ConfigureAwait(false);
        return new ChangeCount(1);
    }

    /// <summary>Returns the ids that limit a repair to the sagas that now have a status and a step.</summary>
    public static async Task<object> GetIdsAsync(PageScope scope)
    {
        var store = Open(scope, scope.Require("name"));
        scope.LogRead();
        var ids = await store.ListRepairableAsync(scope.Parse<SagaStatus>("status"), scope.Query["step"], scope.Aborted).ConfigureAwait(false);
        return new { ids };
    }

    public static async Task<object> RepairAllAsync(PageScope scope, AllSagasRequest request, SagaRepair repair)
    {
        var store = Open(scope, request.Name);
        IEnumerable<string>? ids = request.Ids;
        ids ??= await store.ListRepairableAsync(request.Status, request.Step, scope.Aborted).ConfigureAwait(false);
        var count = await store.RepairEachAsync(repair, ids.OfType<string>(), IsSelected, scope.Aborted).ConfigureAwait(false);
        return new ChangeCount(count);

        bool IsSelected(SagaInfo saga) => SagaStore.IsAt(saga, request.Status, request.Step) && HasEffect(repair, saga);
    }

    private static object Summarize(SagaInfo saga) => new
    {
        saga.Id,
        saga.Status,
        saga.HasEnded,
        saga.Step,
        saga.Attempt,
        saga.MaxAttempts,
        saga.AwaitedSignal,
        saga.ChangedAt,
        saga.DueAt,
        saga.Record.Visit,
        saga.Record.Calls,
        saga.Record.Skipped,
        saga.Record.IsUndoing,
        saga.Cancellation,
        saga.Record.AwaitsAnswer,
        saga.Record.HasDoneAllSteps,
        saga.Record.Pivot,
        saga.Record.WaitingRepairs,
        MayCancel = HasEffect(SagaRepair.Cancel, saga),
        MayAbort = HasEffect(SagaRepair.Abort, saga),
    };

    private static bool HasEffect(SagaRepair repair, SagaInfo saga)
    {
        var movesForward = saga.Record is { HasEnded: false, IsUndoing: false, HasDoneAllSteps: false };
        return repair switch
        {
            SagaRepair.Cancel => movesForward && saga.Cancellation == CancellationStatus.None,
            SagaRepair.Abort => movesForward,
            _ => !saga.HasEnded,
        };
    }

    private static async Task<object> DescribeAsync(PageScope scope, SagaStore store, string id)
    {
        var name = store.Type.Name;
        if (await store.GetAsync(id, scope.Aborted).ConfigureAwait(false) is not { } saga)
        {
            return new { };
        }

        var found = await scope.Records.FindAsync(name, id, scope.Aborted).ConfigureAwait(false);
        var state = found?.Record ?? new StoredEvent(id, default, StreamFields.NoHeaders);
        return new
        {
            Saga = Summarize(saga),
            IdempotencyKey = saga.Step is null ? null : saga.Record.IdempotencyKey,
            Error = scope.Errors.Apply(Redact(saga.Error)),
            UndoReason = scope.Errors.ApplyToReason(Redact(saga.UndoReason)),
            Timeline = saga.Timeline.Select(entry => scope.Errors.Apply(entry with { Text = Redact(entry.Text)! })),
            State = scope.Options.Records.Contains(name) ? scope.Mask.Apply(state).Fields : null,
        };

        // Errors often quote a value of the state.
        string? Redact(string? text) => scope.Mask.Redact(text, state);
    }

    private static SagaStore Open(PageScope scope, string? name)
    {
        var reported = SagaLayout.ReportedBy(scope.Instances).Where(type => type.Name == name);
        var fullest = reported.MaxBy(type => type.Steps.Count)
            ?? throw scope.NotReported($"a saga named '{name}'");
        return new SagaStore(scope.Store, fullest);
    }
}
