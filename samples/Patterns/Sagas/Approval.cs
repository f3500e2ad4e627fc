using AspireRedis.Coordination;

namespace Patterns.Sagas;

[RedisName("expense")]
internal sealed record Expense(decimal Amount, int Reminders = 0);

[RedisName("expense-reviewed")]
internal sealed record ExpenseReviewed(bool IsApproved);

[RedisName("review-requested")]
internal sealed record ReviewRequested(string ExpenseId, int Reminders);

[RedisName("expense-decided")]
internal sealed record ExpenseDecided(string ExpenseId, bool IsApproved);

/// <summary>Asks a manager, reminds them twice, and announces the decision once.</summary>
internal static class Approval
{
    public static void AddTo(RedisCoordinationBuilder redis)
    {
        #region approval
        redis.AddSaga<Expense>(saga => saga
            .Step<AskManager>("ask")
            .WaitFor<ExpenseReviewed>("review", TimeSpan.FromDays(2), OnReview, OnSilence)
            .OnEnd((tx, ended) => tx.Publish(new ExpenseDecided(ended.Id, ended.Status == SagaStatus.Completed))));

        static Next<Expense> OnReview(Expense expense, ExpenseReviewed review)
            => review.IsApproved ? Next.Continue(expense) : Next.Fail("The manager has rejected the expense.");

        static Next<Expense> OnSilence(Expense expense)
        {
            if (expense.Reminders == 2)
            {
                return Next.Fail("Nobody has reviewed the expense.");
            }

            return Next.GoTo("ask", expense with { Reminders = expense.Reminders + 1 });
        }
        #endregion
    }
}

internal sealed class AskManager : ITransactionalStep<Expense>
{
    public Task<Next<Expense>> RunAsync(Expense expense, IRedisTransaction tx, StepContext context)
    {
        tx.Publish(new ReviewRequested(context.SagaId, expense.Reminders));
        return Task.FromResult(Next.Continue(expense));
    }
}
