using AspireRedis.Coordination;

namespace AspireRedis.Inventory.Reservations;

/// <summary>The items of one product that are reserved for one order.</summary>
[RedisName("reserved-items")]
internal sealed record ReservedItems(
    int Quantity,
    decimal UnitPrice,
    string Holder,
    DateTimeOffset OverdueAt,
    bool IsSold = false)
{
    public static string IdOf(string sku, string orderId) => $"{sku}/{orderId}";
}
