namespace Tickets;

// These stand for other systems. A call can be repeated, so a real system must use the booking's id as its idempotency key.
public class PaymentGateway(ILogger<PaymentGateway> logger)
{
    public virtual async Task ChargeAsync(Booking booking, CancellationToken token) => logger.LogInformation("Charged {Id}.", booking.Id);

    public virtual async Task RefundAsync(Booking booking, CancellationToken token) => logger.LogInformation("Refunded {Id}.", booking.Id);
}

public class TicketPrinter
{
    // Book the seat A13 to see a refund.
    public virtual Task IssueAsync(Booking booking, CancellationToken token)
        => booking.Seats.Contains("A13") ? throw new IOException("The printer has jammed.") : Task.CompletedTask;
}
