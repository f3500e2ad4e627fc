using AspireRedis.Coordination;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;

namespace AspireRedis.Costs;

/// <summary>Sends an idempotent request, which changes a record. The cost includes the HTTP client and the web server.</summary>
internal sealed class Requests(IRedisStore store, HttpClient http) : Workload("q")
{
    public static void Map(WebApplication app) => app.MapPost("/accounts/{id}/credits", CreditAsync).RequireIdempotencyKey();

    public override Task PrepareAsync() => Account.OpenAsync(store, Ids);

    protected override async Task RunAsync(string id)
    {
        using var request = new HttpRequestMessage(HttpMethod.Post, $"/accounts/{id}/credits");
        request.Headers.Add("Idempotency-Key", $"{Guid.NewGuid():N}");
        using var response = await http.SendAsync(request);
        response.EnsureSuccessStatusCode();
    }

    protected override Task<long> CountEffectsAsync() => Account.SumAsync(store, Ids);

    private static async Task<IResult> CreditAsync(string id, IIdempotentRequest request) => await request.CommitAsync(async tx =>
    {
        await Account.CreditAsync(tx, id);
        return TypedResults.NoContent();
    });
}
