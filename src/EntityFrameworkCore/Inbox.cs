using System.Data.Common;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Queue;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Reads the inbox table in the database of an outbox.</summary>
internal sealed class Inbox(Outbox outbox) : IInbox
{
    public async Task<bool> HasHandledAsync(Delivery delivery)
    {
        var id = InboxMark.IdOf(delivery.Mark.DeliveryId);
        try
        {
            var mark = await outbox.UseAsync((database, token) => database.FindMarkAsync(id, token), delivery.Token)
                .ConfigureAwait(false);
            return mark is not null;
        }
        catch (Exception e) when (!delivery.Token.IsCancellationRequested)
        {
            throw new InboxUnavailableException(outbox.Name, e);
        }
    }

    // Drivers do not tell an outage from other errors reliably, so this tries to read the inbox.
    public Task ThrowIfOutageAsync(Delivery delivery, Exception failure)
        => IsDatabaseError(failure) ? HasHandledAsync(delivery) : Task.CompletedTask;

    private static bool IsDatabaseError(Exception? e) => e is DbException || (e is not null && IsDatabaseError(e.InnerException));
}
