using System.ComponentModel.DataAnnotations;

namespace AspireRedis.Inventory.Reservations;

/// <summary>The options in the configuration section <c>Reservations</c>.</summary>
internal sealed class ReservationOptions
{
    /// <summary>
    /// Gets or sets how long items stay reserved if their order was not placed. They return to stock within a minute after that.
    /// Default 60 s.
    /// </summary>
    [Range(typeof(TimeSpan), "00:00:01", "01:00:00")]
    public TimeSpan UnplacedOrderTimeout { get; set; } = TimeSpan.FromSeconds(60);

    /// <summary>
    /// Gets or sets the share of a product's stock that one customer, or one anonymous address, may hold unpaid. Default 0.25.
    /// </summary>
    [Range(0.0, 1.0)]
    public double MaxUnpaidShare { get; set; } = 0.25;

    /// <summary>Gets or sets the number of items that anyone may hold unpaid, even if it exceeds the share. Default 10.</summary>
    [Range(1, 1_000_000)]
    public int AlwaysAllowedItems { get; set; } = 10;

    /// <summary>
    /// Gets or sets the number of order lines that one customer, or one anonymous address, may leave unpaid in a day (UTC). Further orders
    /// are refused, because each takes memory for 25 hours. Default 1,000.
    /// </summary>
    [Range(1, int.MaxValue)]
    public int MaxAbandonedLines { get; set; } = 1_000;
}
