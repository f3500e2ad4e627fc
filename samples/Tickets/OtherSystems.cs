namespace Tickets;

// These classes simulate other systems. A call can be repeated, so each one takes an idempotency key.
public class PaymentGateway(ILogger<PaymentGateway> logger)
{
    public virtual Task<string> ChargeAsync(Booking booking, string key, CancellationToken token)
    {
        logger.LogInformation("Charged {Key}.", key);
        return Task.FromResult($"charge-{key}");
    }

    public virtual Task RefundAsync(string key, CancellationToken token)
    {
        logger.LogInformation("Refunded {Key}.", key);
        return Task.CompletedTask;
    }
}

public class TicketPrinter
{
    public virtual Task<bool> TryIssueAsync(Booking booking, string key, CancellationToken token)
    {
        // Book the seat A13 to see a refund.
        var hasJammed = booking.Seats.Contains("A13");
        return Task.FromResult(!hasJammed);
    }
}
