using System.Text.Json.Serialization;
using AspireRedis.Coordination;

namespace AspireRedis.Contracts;

/// <summary>An order was placed: it is stored and its items are reserved, but it has not been paid yet.</summary>
/// <remarks>New properties need a default value. Otherwise, consumers cannot read events that are already in the stream.</remarks>
/// <param name="OrderId">The order ID.</param>
/// <param name="UserId">The customer's ID.</param>
/// <param name="TotalCost">The order total.</param>
/// <param name="Lines">The ordered products.</param>
public sealed record OrderPlaced(string OrderId, string UserId, decimal TotalCost, IReadOnlyList<OrderedLine> Lines);

/// <summary>A line of an order.</summary>
/// <param name="Sku">The product's SKU.</param>
/// <param name="Quantity">The number of items.</param>
/// <param name="UnitPrice">The price of one item at the time of the reservation.</param>
public sealed record OrderedLine(string Sku, int Quantity, decimal UnitPrice);

/// <summary>The result of a payment that was not known at once.</summary>
/// <param name="OrderId">The order ID.</param>
/// <param name="IsAuthorised">true if the order is paid; false if the payment was declined; null if the order was not paid in time.</param>
public sealed record PaymentResult(string OrderId, bool? IsAuthorised = null);

/// <summary>
/// Requests an email to an order's customer. The event ID becomes the Message-ID, so that mail clients can detect duplicates. The event
/// does not contain the email address, which is stored only in the order and is deleted together with the order.
/// </summary>
/// <param name="Subject">The subject line.</param>
/// <param name="Body">The text of the email.</param>
/// <param name="OrderId">The ID of the order that the email refers to.</param>
public sealed record EmailRequested(string Subject, string Body, string OrderId);

/// <summary>Defines the shop's event streams. <see cref="ShopPartitions"/> divides them into partitions.</summary>
public static class Topics
{
    /// <summary>Gets the topic for placed orders, which the consumer groups <c>payments</c> and <c>sales</c> handle.</summary>
    public static StreamTopic<OrderPlaced> OrderPlaced { get; } =
        new("events:order-placed", "order-placed", 1, EventJson.Default.OrderPlaced);

    /// <summary>Gets the topic for the results of pending payments, which the consumer group <c>payments</c> handles.</summary>
    public static StreamTopic<PaymentResult> PaymentResult { get; } =
        new("events:payment-result", "payment-result", 1, EventJson.Default.PaymentResult);

    /// <summary>Gets the topic for requested emails, which the consumer group <c>mailers</c> handles.</summary>
    public static StreamTopic<EmailRequested> Email { get; } =
        new("email_stream", "email-requested", 1, EventJson.Default.EmailRequested);
}

/// <summary>Serializes events in snake_case, which is easy to read in redis-cli.</summary>
[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull,
    RespectNullableAnnotations = true, RespectRequiredConstructorParameters = true)]
[JsonSerializable(typeof(OrderPlaced))]
[JsonSerializable(typeof(PaymentResult))]
[JsonSerializable(typeof(EmailRequested))]
internal sealed partial class EventJson : JsonSerializerContext;
