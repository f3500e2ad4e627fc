using MediatR;
using Microsoft.EntityFrameworkCore;

namespace MovedApp;

internal abstract class TransactionBehavior<TRequest, TResponse>(DbContext db) : IPipelineBehavior<TRequest, TResponse>
    where TRequest : notnull
{
    public async Task<TResponse> Handle(TRequest request, RequestHandlerDelegate<TResponse> next, CancellationToken cancellationToken)
    {
        // New: a handler's final commit has already begun a transaction, and commits it.
        if (db.Database.CurrentTransaction is not null)
        {
            return await next(cancellationToken);
        }

        await using var transaction = await db.Database.BeginTransactionAsync(cancellationToken);
        var response = await next(cancellationToken);

        // New: this saves the events that the command has published after its own SaveChanges.
        await db.SaveChangesAsync(cancellationToken);
        await transaction.CommitAsync(cancellationToken);
        return response;
    }
}
