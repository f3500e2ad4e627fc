using System.ComponentModel.DataAnnotations;

namespace AspireRedis.WebDefaults;

/// <summary>The options of the <see cref="OrderLimiter"/>, in the configuration section <c>Orders</c>.</summary>
public sealed class OrderLimiterOptions
{
    /// <summary>Gets or sets the number of orders that an instance places at once, not counting stalled ones. Default 64.</summary>
    [Range(1, 1_000_000)]
    public int MaxConcurrency { get; set; } = 64;

    /// <summary>Gets or sets the number of further orders that may wait, and also that for each busy product. Default 500.</summary>
    [Range(0, int.MaxValue)]
    public int MaxQueueLength { get; set; } = 500;
}
