namespace AspireRedis.Chaos.Checking;

/// <summary>
/// Contains the responses that customers received during a run, and the stored data after the services had processed all events.
/// </summary>
internal sealed record Observations(
    IReadOnlyList<Purchase> Purchases,
    IReadOnlyList<StoredOrder> Orders,
    IReadOnlyList<StoredProduct> Products,
    IReadOnlyList<HeldItems> Held,
    IReadOnlyList<SentMail> Mails)
{
    public IReadOnlyList<CounterValues> Counters { get; init; } = [];
}

/// <summary>The values of a counter that one process has incremented.</summary>
/// <param name="Id">The ID of the counter, which ends with the name of the process.</param>
/// <param name="Acknowledged">The result of each call that succeeded, in order.</param>
/// <param name="Stored">The value at the end of the run.</param>
internal sealed record CounterValues(string Id, IReadOnlyList<long> Acknowledged, long Stored);

/// <summary>A customer's purchase with its idempotency key and all responses.</summary>
/// <param name="UserId">The customer's ID. Each customer buys once, so the ID is also the idempotency key.</param>
/// <param name="Email">The customer's email address.</param>
/// <param name="Lines">The ordered items.</param>
/// <param name="Payable">Whether the payment gateway authorizes the payment.</param>
/// <param name="Acknowledged">The order IDs from all responses with status 201.</param>
/// <param name="Refused">Whether the last response, such as status 409, means that no order was placed.</param>
internal sealed record Purchase(
    string UserId, string Email, IReadOnlyList<Line> Lines, bool Payable, IReadOnlyList<string> Acknowledged, bool Refused);

internal readonly record struct Line(string Sku, int Quantity);

/// <summary>An order as stored in the primary.</summary>
internal sealed record StoredOrder(string OrderId, string UserId, string Status, IReadOnlyList<Line> Lines);

/// <summary>A product as stored in the primary.</summary>
/// <param name="Sku">The SKU.</param>
/// <param name="Initial">The stock at the beginning of the run.</param>
/// <param name="Left">The number of available items, or null if the product does not exist.</param>
/// <param name="Counted">The number of sold items that the projection <c>product-sales</c> has counted.</param>
/// <param name="Reserved">The number of items that the product has reserved for unpaid orders.</param>
/// <param name="Unpaid">The number of items that count against the customers' limits for unpaid items.</param>
internal sealed record StoredProduct(string Sku, int Initial, int? Left, int Counted, int Reserved = 0, int Unpaid = 0);

/// <summary>The items that a reservation or an order holds.</summary>
internal sealed record HeldItems(string Sku, string OrderId, int Quantity);

/// <summary>An email in the pickup folder.</summary>
/// <param name="MessageId">The Message-ID header.</param>
/// <param name="OrderId">The ID of the order that the email refers to.</param>
/// <param name="Recipient">The recipient's address.</param>
/// <param name="Confirms">true if the email confirms the order; false if it reports a declined payment.</param>
internal sealed record SentMail(string MessageId, string OrderId, string Recipient, bool Confirms);
