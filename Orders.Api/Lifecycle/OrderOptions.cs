using System.ComponentModel.DataAnnotations;

namespace AspireRedis.Orders;

/// <summary>The options in the configuration section <c>Orders</c>.</summary>
internal sealed class OrderOptions
{
    /// <summary>
    /// Gets the time for which an order is kept if it was never paid. It exceeds the 24 hours in which a client may
    /// repeat its request.
    /// </summary>
    public static TimeSpan UnpaidRetentionPeriod { get; } = TimeSpan.FromHours(25);

    /// <summary>Gets or sets how long an order is kept after its payment or refund. Default 400 days.</summary>
    [Range(typeof(TimeSpan), "2.00:00:00", "36525.00:00:00")]
    public TimeSpan RetentionPeriod { get; set; } = TimeSpan.FromDays(400);

    /// <summary>Gets or sets the amount above which the simulated payment gateway declines payments. Default 10,000.</summary>
    [Range(typeof(decimal), "0", "1000000000")]
    public decimal DeclineAbove { get; set; } = 10_000;

    /// <summary>
    /// Gets or sets the time after which the simulated payment gateway reports the result of a payment. Default 0: it answers at once.
    /// </summary>
    [Range(typeof(TimeSpan), "00:00:00", "1.00:00:00")]
    public TimeSpan PaymentDelay { get; set; }

    /// <summary>Gets or sets the time from placing an order until it is cancelled if it is still unpaid. Default 15 min.</summary>
    [Range(typeof(TimeSpan), "00:00:01", "1.00:00:00")]
    public TimeSpan PaymentTimeout { get; set; } = TimeSpan.FromMinutes(15);
}
