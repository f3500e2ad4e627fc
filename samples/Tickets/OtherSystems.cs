namespace Tickets;

// These classes simulate other systems. A call can be repeated, so use the booking's id as the idempotency key.
public class PaymentGateway(ILogger<PaymentGateway> logger)
{
    public virtual Task ChargeAsync(Booking booking, CancellationToken token)
    {
        logger.LogInformation("Charged {Id}.", booking.Id);
        return Task.CompletedTask;
    }

    public virtual Task RefundAsync(Booking booking, CancellationToken token)
    {
        logger.LogInformation("Refunded {Id}.", booking.Id);
        return Task.CompletedTask;
    }
}

public class TicketPrinter
{
    public virtual Task IssueAsync(Booking booking, CancellationToken token)
    {
        // Book the seat A13 to see a refund.
        if (booking.Seats.Contains("A13"))
        {
            throw new IOException("The printer has jammed.");
        }

        return Task.CompletedTask;
    }
}
