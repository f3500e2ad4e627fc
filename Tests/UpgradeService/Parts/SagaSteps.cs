namespace AspireRedis.UpgradeService.Parts;

internal class OrderStep : IStep<Order>
{
    public async Task<Next<Order>> RunAsync(Order state, StepContext context, CancellationToken cancellationToken)
    {
        var id = context.SagaId;
        var step = context.Step;
        await BeginCallAsync(context, hangingId: $"{step}-hangs", failingId: $"{step}-fails");
        switch (id, step)
        {
            case ("stuck", "mail"):
                Fail(id, new PermanentFailureException("The address is unknown."));
                break;
            case ("undo-hangs" or "undo-fails", "ship"):
                return Next.Fail("No carrier.");
            case ("charge-fails", "charge"):
                Notes.Add("attempt", context.Attempt);
                break;
            case ("sleeps", "charge"):
                Notes.AddTime("sleep came");
                break;
        }

        context.OnCommit(tx => tx.AddWordAsync($"order-{id}", step));
        var next = state with { Steps = state.Steps + 1 };
        if (id == "sleeps" && step == "reserve")
        {
            Notes.AddTime("sleep is due", Soon);
            return Next.GoTo("charge", next).After(Soon);
        }

        return next;
    }

    protected static async Task BeginCallAsync(StepContext context, string? hangingId, string? failingId)
    {
        var id = context.SagaId;
        Notes.Add($"calls {id}", $"{context.Step} {context.IdempotencyKey} {context.Headers.GetValueOrDefault("user")}");
        if (id == hangingId)
        {
            await HangAsync(id);
        }

        if (id == failingId)
        {
            Fail(id);
        }
    }
}

internal sealed class UndoableStep : OrderStep, IUndo<Order>
{
    public async Task UndoAsync(Order state, StepContext context, CancellationToken cancellationToken)
    {
        var isLast = context.Step == "reserve";
        await BeginCallAsync(context, hangingId: isLast ? null : "undo-hangs", failingId: isLast ? "undo-fails" : null);
        if (context.SagaId == "times-out")
        {
            Notes.AddTime("timeout came");
        }

        if (context.HasStepSucceeded)
        {
            context.OnCommit(tx => tx.AddWordAsync($"order-{context.SagaId}", $"-{context.Step}"));
        }
    }
}

internal sealed class BillStep : IStep<Subscription>
{
    public Task<Next<Subscription>> RunAsync(Subscription state, StepContext context, CancellationToken cancellationToken)
    {
        Notes.Add("bill", context.IdempotencyKey);
        context.OnCommit(tx => tx.AddWordAsync("subscription", state.Months + 1));
        return Task.FromResult(Next.ContinueAsNew(new Subscription(state.Months + 1)));
    }
}
