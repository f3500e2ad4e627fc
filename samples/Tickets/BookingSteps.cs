using AspireRedis.Coordination;

namespace Tickets;

/// <summary>Charges, issues and refunds. Each step calls the other system first, and then appends an event to the booking.</summary>
internal sealed class BookingSteps(IRedisStore store, PaymentGateway gateway, TicketPrinter printer)
    : ITransactionalHandler<HoldExpired>, IEventHandler<BookingConfirmed>, IEventHandler<BookingPaid>, IEventHandler<BookingFailed>,
        IGiveUpHandler<BookingConfirmed>, IGiveUpHandler<BookingPaid>
{
    public Task HandleAsync(HoldExpired message, IRedisTransaction tx, EventContext context)
        => tx.MoveAsync(message.Id, Status.Held, new BookingExpired(message.Id));

    public Task HandleAsync(BookingConfirmed message, EventContext context, CancellationToken cancellationToken)
        => StepAsync(context, message.Id, Status.Confirmed, gateway.ChargeAsync, new BookingPaid(message.Id), cancellationToken);

    public Task HandleAsync(BookingPaid message, EventContext context, CancellationToken cancellationToken)
        => StepAsync(context, message.Id, Status.Paid, printer.IssueAsync, new TicketsIssued(message.Id), cancellationToken);

    public Task HandleAsync(BookingFailed message, EventContext context, CancellationToken cancellationToken)
        => StepAsync(context, message.Id, Status.Failed, gateway.RefundAsync, new BookingRefunded(message.Id), cancellationToken);

    // The charge may have succeeded although its reply was lost, so this case needs a refund too.
    public Task HandleGiveUpAsync(BookingConfirmed message, EventContext context, string reason, CancellationToken cancellationToken)
        => StepAsync(context, message.Id, Status.Confirmed, null, new BookingFailed(message.Id), cancellationToken);

    public Task HandleGiveUpAsync(BookingPaid message, EventContext context, string reason, CancellationToken cancellationToken)
        => StepAsync(context, message.Id, Status.Paid, null, new BookingFailed(message.Id), cancellationToken);

    private async Task StepAsync(
        EventContext context, string id, Status from, Func<Booking, CancellationToken, Task>? callAsync, object happened,
        CancellationToken token)
    {
        // Without this check, requeuing a dead letter would charge for a booking that was refunded.
        if (callAsync is not null && await store.GetAsync<Booking>(id, token) is { } booking && booking.Status == from)
        {
            await callAsync(booking, token);
        }
        await context.CommitAsync(tx => tx.MoveAsync(id, from, happened), token);
    }
}
