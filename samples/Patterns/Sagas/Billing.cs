using AspireRedis.Coordination;

namespace Patterns.Sagas;

[RedisName("subscription")]
internal sealed record Subscription(decimal Price, int PaidMonths = 0);

[RedisName("card-changed")]
internal sealed record CardChanged;

/// <summary>Bills each month. If the bank keeps refusing, the customer has 14 days to change the card.</summary>
internal static class Billing
{
    public static void AddTo(RedisCoordinationBuilder redis)
    {
        #region billing
        redis.AddSaga<Subscription>(saga => saga
            .Step<Bill>("bill", step => step.UndoAllRuns = true, onFailure: (subscription, _) => Next.GoTo("new-card", subscription))
            .WaitFor<CardChanged>("new-card", TimeSpan.FromDays(14), (subscription, _) => Next.GoTo("bill", subscription)));
        #endregion
    }
}

#region bill
internal sealed class Bill(Bank bank) : IStep<Subscription>, IUndo<Subscription>
{
    public async Task<Next<Subscription>> RunAsync(Subscription subscription, StepContext context, CancellationToken token)
    {
        await bank.ChargeAsync(KeyOfMonth(subscription, context), subscription.Price, token);
        var paid = subscription with { PaidMonths = subscription.PaidMonths + 1 };
        return Next.ContinueAsNew(paid).After(TimeSpan.FromDays(30));
    }

    // Only a month that has failed is undone. Its charge may have succeeded although the reply was lost.
    public Task UndoAsync(Subscription subscription, StepContext context, CancellationToken token)
        => bank.RefundAsync(KeyOfMonth(subscription, context), token);

    // The saga returns to a failed month after a change of the card, so the key must not depend on the visit.
    private static string KeyOfMonth(Subscription subscription, StepContext context)
        => $"{context.SagaId}/{subscription.PaidMonths + 1}";
}
#endregion
