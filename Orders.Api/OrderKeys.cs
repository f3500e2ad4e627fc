using System.Security.Cryptography;
using System.Text;
using AspireRedis.Contracts;
using AspireRedis.Coordination;
using StackExchange.Redis;

namespace AspireRedis.Orders;

/// <summary>
/// Creates the key names for orders. The order, its event, its email request and the lists that contain the order are in the same
/// partition, so that one script can write them.
/// </summary>
internal sealed class OrderKeys(ShopPartitions partitions)
{
    /// <summary>Gets the numbers of all partitions.</summary>
    public IEnumerable<int> Partitions => Enumerable.Range(0, partitions.Count);

    public StreamTopic<OrderPlaced> OrderPlaced => partitions.OrderPlaced;

    public StreamTopic<PaymentResult> PaymentResult => partitions.PaymentResult;

    public StreamTopic<EmailRequested> Email => partitions.Email;

    public int PartitionOf(string orderId) => partitions.Orders.NumberOf(orderId);

    public RedisKey Order(string orderId) => partitions.OrderHashOf(orderId);

    /// <summary>Returns the key that marks an order as closed, so that it can never be placed.</summary>
    public RedisKey Closed(string orderId) => $"{partitions.OrderHashOf(orderId)}:closed";

    /// <summary>Returns the key of the sorted set with orders in status <c>placed</c>, ordered by the time of their last check.</summary>
    public RedisKey Unsettled(int partition) => ShopPartitions.KeyIn("orders:unsettled", partitions.Orders, partition);

    /// <summary>Returns the key of the stream with the IDs of settled orders, from which old orders are deleted.</summary>
    public RedisKey Settled(int partition) => ShopPartitions.KeyIn("orders:settled", partitions.Orders, partition);

    /// <summary>
    /// Returns the key of the sorted set with a customer's order IDs. All scores are equal, because the IDs themselves begin with the time.
    /// </summary>
    public RedisKey OfCustomer(string userId, int partition)
        => partitions.Count == 1 ? $"customer:{{{userId}}}:orders" : $"customer:{partitions.Orders.TagOf(partition)}:{userId}:orders";

    /// <summary>
    /// Returns the key that stores the last order whose declined payment was reported to an email address. The key name contains only a
    /// hash of the address.
    /// </summary>
    public static RedisKey DeclineMail(string email)
    {
        // Normalizes the address, because many providers deliver 'j.doe+1@' and 'jdoe@' to the same mailbox.
        var (name, domain) = (email[..email.IndexOf('@')], email[email.IndexOf('@')..]);
        var mailbox = $"{name.Split('+')[0].Replace(".", "", StringComparison.Ordinal)}{domain}".ToUpperInvariant();
        return $"customer:{{{Convert.ToHexString(SHA256.HashData(Encoding.UTF8.GetBytes(mailbox)))}}}:decline-mail";
    }
}

/// <summary>
/// Creates and validates order IDs, which are version 7 UUIDs without dashes. The IDs sort by time. They must be impossible to guess,
/// because anyone who knows an ID may read the order.
/// </summary>
internal static class OrderId
{
    public static string New() => Guid.CreateVersion7().ToString("N");

    public static bool IsValid(string? text) => text is { Length: 32 } && text.All(char.IsAsciiHexDigitLower);
}
