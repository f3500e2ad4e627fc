using AspireRedis.Coordination;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code from docs/guides/requests.md.</summary>
internal static class RequestSnippets
{
    public interface IGateway
    {
        Task ChargeAsync(decimal amount, string idempotencyKey);
    }

    public static void Map(WebApplication app)
    {
        #region endpoint
        app.MapPost("/payments", async (Payment payment, IIdempotentRequest request, IGateway gateway) =>
        {
            // Runs at least once.
            await gateway.ChargeAsync(payment.Amount, idempotencyKey: request.Id);

            // Takes effect once.
            return await request.CommitAsync(async tx =>
            {
                var total = await tx.GetAsync<Total>(payment.Customer) ?? new Total(0);
                tx.Set(payment.Customer, new Total(total.Amount + payment.Amount));
                tx.Set(request.Id, payment);
                return TypedResults.Created($"/payments/{request.Id}");
            });
        }).RequireIdempotencyKey();
        #endregion
    }

    public static void Configure(WebApplication app, Partitions accounts, Delegate credit)
    {
        #region partitions
        app.MapPost("/accounts/{id}/credits", credit).RequireIdempotencyKey(key =>
        {
            key.Partitions = accounts;
            key.PartitionKey = http => new((string?)http.Request.RouteValues["id"]);
        });
        #endregion
    }

    [RedisName("payment")]
    public sealed record Payment(string Customer, decimal Amount);

    [RedisName("total")]
    public sealed record Total(decimal Amount);
}
