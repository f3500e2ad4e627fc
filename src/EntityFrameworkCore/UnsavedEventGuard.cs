using System.Transactions;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Aborts a <see cref="TransactionScope"/> that completes while one of its events is not saved.</summary>
/// <remarks>It does not use the context, which may be disposed or back in its pool when the scope ends.</remarks>
internal sealed class UnsavedEventGuard : IEnlistmentNotification
{
    private UnsavedEventGuard(Transaction transaction) => Transaction = transaction;

    public Transaction Transaction { get; }

    public bool IsSaved { get; set; }

    public static UnsavedEventGuard EnlistIn(Transaction transaction)
    {
        var guard = new UnsavedEventGuard(transaction);
        // With this option, the guard votes before the commit begins. As an ordinary participant, it would force the
        // database into a two-phase commit, which PostgreSQL disables by default.
        transaction.EnlistVolatile(guard, EnlistmentOptions.EnlistDuringPrepareRequired);
        return guard;
    }

    public void Prepare(PreparingEnlistment preparingEnlistment)
    {
        if (IsSaved)
        {
            preparingEnlistment.Done();
            return;
        }

        preparingEnlistment.ForceRollback(PendingEvents.CreateUnsavedException());
    }

    public void Commit(Enlistment enlistment) => enlistment.Done();

    public void Rollback(Enlistment enlistment) => enlistment.Done();

    public void InDoubt(Enlistment enlistment) => enlistment.Done();
}
