using AspireRedis.Coordination;

namespace AspireRedis.Contracts;

/// <summary>The partitions of the shop. The order id selects the partition of an order, and the SKU that of a product.</summary>
/// <remarks>
/// Each partition is a hash tag in its keys, as in <c>order:{orders:3}:ID</c>. A cluster keeps these keys on one shard, so one transaction
/// can change them together.
/// </remarks>
/// <param name="count">The number of partitions. All services need the same number, and it cannot change while there is data.</param>
public sealed class ShopPartitions(int count)
{
    /// <summary>The configuration key for the number of partitions.</summary>
    public const string Setting = "Orders:Partitions";

    /// <summary>The maximum number of partitions. Listing products or orders reads all of them.</summary>
    public const int MaxCount = 128;

    /// <summary>Gets the partitions of orders, their events and their emails.</summary>
    public Partitions Orders { get; } = new("orders", count);

    /// <summary>Gets the partitions of products, their locks and their reservations.</summary>
    public Partitions Products { get; } = new("products", count);

    /// <summary>Parses the value of <see cref="Setting"/>. Null or empty means one partition.</summary>
    /// <exception cref="InvalidOperationException">The value is not a number from 1 to <see cref="MaxCount"/>.</exception>
    public static ShopPartitions Parse(string? setting)
    {
        if (string.IsNullOrWhiteSpace(setting))
        {
            return new ShopPartitions(1);
        }
        if (!int.TryParse(setting, out var number) || number is < 1 or > MaxCount)
        {
            throw new InvalidOperationException(
                $"{Setting} is '{setting}'; it must be a number from 1 to {MaxCount}.");
        }
        return new ShopPartitions(number);
    }

    /// <summary>Returns the name of the lock that protects a product's stock.</summary>
    public string StockLockOf(string sku)
    {
        return Products.LockName("inventory_lock", sku);
    }
}
