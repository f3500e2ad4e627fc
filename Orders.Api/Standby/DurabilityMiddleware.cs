using AspireRedis.Coordination;
using AspireRedis.Orders.Placing;
using Microsoft.AspNetCore.OpenApi;
using Microsoft.OpenApi;

namespace AspireRedis.Orders.Standby;

/// <summary>Handles the header <c>Durability: region</c>, which makes an order wait for the standby region.</summary>
/// <remarks>An endpoint filter would not run for a repeated request that gets the stored response.</remarks>
internal sealed class DurabilityMiddleware(RequestDelegate next, IRedisStore store)
{
    private const string Header = "Durability";
    private const string NonexistentOrderId = "none";

    public static Task DescribeHeader(
        OpenApiOperation operation,
        OpenApiOperationTransformerContext context,
        CancellationToken cancellationToken)
    {
        operation.Parameters ??= [];
        operation.Parameters.Add(new OpenApiParameter
        {
            Name = Header,
            In = ParameterLocation.Header,
            Description = "With 'region', the response waits until the standby region has the order.",
            Schema = new OpenApiSchema { Type = JsonSchemaType.String },
        });
        return Task.CompletedTask;
    }

    /// <summary>Returns the options that the middleware has chosen for the commit of a request.</summary>
    public static RedisTransactionOptions OptionsOf(HttpContext http) => http.Features.Get<RedisTransactionOptions>() ?? new();

    public async Task InvokeAsync(HttpContext http)
    {
        if (!PlaceOrderEndpoint.Handles(http) || !http.Request.Headers.TryGetValue(Header, out var level))
        {
            await next(http);
            return;
        }
        if (level != "region")
        {
            Dictionary<string, string[]> errors = new() { [Header] = ["Durability must be 'region' if it is present."] };
            await TypedResults.ValidationProblem(errors).ExecuteAsync(http);
            return;
        }

        // If the standby is unavailable, the request fails here, before it reserves any items.
        var options = new RedisTransactionOptions { Durability = Durability.Region };
        await WaitForStandbyAsync(options, http.RequestAborted);
        http.Features.Set(options);

        using var body = await RunWithoutSendingAsync(http);
        if (PlaceOrderEndpoint.IsReplayed(http))
        {
            // Another attempt may have committed since the first wait, and at a lower level.
            await WaitForStandbyAsync(options, http.RequestAborted);
        }
        await http.Response.Body.WriteAsync(body.ToArray(), http.RequestAborted);
    }

    /// <summary>Runs a transaction that only reads, but waits until the standby has all earlier orders.</summary>
    private async Task WaitForStandbyAsync(RedisTransactionOptions options, CancellationToken cancellationToken)
    {
        await store.TransactAsync(tx => tx.GetAsync<Order>(NonexistentOrderId), options, cancellationToken);
    }

    private async Task<MemoryStream> RunWithoutSendingAsync(HttpContext http)
    {
        var client = http.Response.Body;
        var body = new MemoryStream();
        http.Response.Body = body;
        try
        {
            await next(http);
            await http.Response.BodyWriter.FlushAsync(http.RequestAborted);
            return body;
        }
        finally
        {
            http.Response.Body = client;
        }
    }
}
