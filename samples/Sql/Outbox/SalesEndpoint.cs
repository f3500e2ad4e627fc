using AspireRedis.Coordination;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;

namespace Sql.Outbox;

/// <summary>Makes one sale for each idempotency key, however often a client repeats its request.</summary>
/// <remarks>Send <c>POST /sales?sku=table</c> to both instances, with the same UUID in the header <c>Idempotency-Key</c>.</remarks>
internal static class SalesEndpoint
{
    public static void Map(WebApplication app)
    {
        #region request-commit
        app.MapPost("/sales", (string sku, Shop shop, IIdempotentRequest request) => request.CommitAsync(shop, async () =>
        {
            var sale = new Sale(Guid.CreateVersion7(), sku);
            await shop.AddAsync(sale);
            shop.Publish(new ItemSold(sale.Id));
            return TypedResults.Ok(sale);
        })).RequireIdempotencyKey<Shop>();
        #endregion
    }
}
