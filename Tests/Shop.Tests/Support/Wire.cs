using System.Net;

namespace AspireRedis.Shop.Tests.Support;

// Defines the JSON from a caller's point of view, deliberately without the services' own types.

public sealed record OrderRequest(string UserId, string Email, IReadOnlyList<OrderRequestLine> Lines)
{
    /// <summary>Creates an order for one product.</summary>
    public static OrderRequest For(string sku, int quantity = 1, string userId = "88", string email = "anna@example.org")
        => new(userId, email, [new OrderRequestLine(sku, quantity)]);
}

public sealed record OrderRequestLine(string Sku, int Quantity);

public sealed record OrderAnswer(string OrderId, string Status, decimal Total, string Durability)
{
    /// <summary>Reads the accepted order from a response. Returns null if the order was not accepted.</summary>
    public static async Task<OrderAnswer?> ReadAsync(HttpResponseMessage response)
        => response.StatusCode == HttpStatusCode.Created ? await response.Content.ReadFromJsonAsync<OrderAnswer>() : null;
}

public sealed record OrderState(string OrderId, string Status, string UserId, decimal Total, IReadOnlyList<OrderStateLine> Lines,
    DateTimeOffset PlacedAt);

public sealed record OrderStateLine(string Sku, int Quantity, decimal UnitPrice);

public sealed record ProductState(string Sku, string Name, decimal Price, int Available);

public sealed record StockState(long OnHand, long Reserved, long Available);

public sealed record ProductPageState(IReadOnlyList<ProductState> Products, string? Next);

public sealed record OrderPageState(IReadOnlyList<OrderState> Orders, string? Next);

public sealed record SalesState(string Sku, long UnitsSold);

public sealed record Mail(string OrderId, string MessageId, string To, string Subject, string Text);
