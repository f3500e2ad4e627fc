namespace AspireRedis.Inventory.Reservations;

/// <summary>The items of one product that are reserved for one order.</summary>
internal sealed record ReservedItems(
    int Quantity,
    decimal UnitPrice,
    string Holder,
    DateTimeOffset OverdueAt,
    bool IsSold = false)
{
    /// <summary>Returns the id of the record, which is also the key of its timer.</summary>
    public static string IdOf(string sku, string orderId) => $"{sku}/{orderId}";
}

/// <summary>
/// The number of items of one product that one customer or network address has reserved but not paid.
/// </summary>
internal sealed record UnpaidItems(long Quantity)
{
    public static string IdOf(string sku, string holder) => $"{sku}/{holder}";
}
