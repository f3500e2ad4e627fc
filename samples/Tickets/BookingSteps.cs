using AspireRedis.Coordination;

namespace Tickets;

/// <summary>Charges, issues and refunds. Each step calls the other system, and then appends an event.</summary>
internal sealed class BookingSteps(IRedisStore store, PaymentGateway gateway, TicketPrinter printer) :
    ITransactionalHandler<HoldExpired>,
    IEventHandler<BookingConfirmed>,
    IEventHandler<BookingPaid>,
    IEventHandler<BookingFailed>,
    IGiveUpHandler<BookingConfirmed>,
    IGiveUpHandler<BookingPaid>
{
    public Task HandleAsync(HoldExpired message, IRedisTransaction tx, EventContext context)
    {
        return tx.TryAppendAsync(message.Id, Status.Held, new BookingExpired(message.Id));
    }

    public async Task HandleAsync(BookingConfirmed message, EventContext context, CancellationToken cancellationToken)
    {
        // Without this check, requeuing a dead letter would charge for a booking that was refunded.
        var booking = await store.GetAsync<Booking>(message.Id, cancellationToken);
        if (booking?.Status == Status.Confirmed)
        {
            await gateway.ChargeAsync(booking, cancellationToken);
        }

        var paid = new BookingPaid(message.Id);
        await context.CommitAsync(tx => tx.TryAppendAsync(message.Id, Status.Confirmed, paid), cancellationToken);
    }

    public async Task HandleAsync(BookingPaid message, EventContext context, CancellationToken cancellationToken)
    {
        var booking = await store.GetAsync<Booking>(message.Id, cancellationToken);
        if (booking?.Status == Status.Paid)
        {
            await printer.IssueAsync(booking, cancellationToken);
        }

        var issued = new TicketsIssued(message.Id);
        await context.CommitAsync(tx => tx.TryAppendAsync(message.Id, Status.Paid, issued), cancellationToken);
    }

    public async Task HandleAsync(BookingFailed message, EventContext context, CancellationToken cancellationToken)
    {
        var booking = await store.GetAsync<Booking>(message.Id, cancellationToken);
        if (booking?.Status == Status.Failed)
        {
            await gateway.RefundAsync(booking, cancellationToken);
        }

        var refunded = new BookingRefunded(message.Id);
        await context.CommitAsync(tx => tx.TryAppendAsync(message.Id, Status.Failed, refunded), cancellationToken);
    }

    public Task HandleGiveUpAsync(
        BookingConfirmed message,
        EventContext context,
        string reason,
        CancellationToken cancellationToken)
    {
        // The charge may have succeeded although its reply was lost, so this case needs a refund too.
        var failed = new BookingFailed(message.Id);
        return context.CommitAsync(tx => tx.TryAppendAsync(message.Id, Status.Confirmed, failed), cancellationToken);
    }

    public Task HandleGiveUpAsync(
        BookingPaid message,
        EventContext context,
        string reason,
        CancellationToken cancellationToken)
    {
        var failed = new BookingFailed(message.Id);
        return context.CommitAsync(tx => tx.TryAppendAsync(message.Id, Status.Paid, failed), cancellationToken);
    }
}
