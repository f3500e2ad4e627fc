using System.Security.Cryptography;
using System.Text;
using System.Threading.RateLimiting;
using AspireRedis.Coordination;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.RateLimiting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code from docs/guides/rate-limits.md.</summary>
internal static class RateLimitSnippets
{
    public static void Middleware(WebApplicationBuilder builder)
    {
        #region middleware
        builder.AddRedisCoordination();
        builder.Services.AddRateLimiter(options =>
        {
            options.OnRejected = async (context, _) =>
            {
                var problem = context.Lease.RateLimitProblem();
                await problem.ExecuteAsync(context.HttpContext);
            };
        });

        builder.Services.AddOptions<RateLimiterOptions>().Configure<IRateLimiters>((options, limiters) =>
        {
            var perAddress = new TokenBucketLimit
            {
                Policy = "per-address",
                TokenLimit = 200,
                TokensPerPeriod = 100,
            };
            options.GlobalLimiter = limiters
                .CreatePartitioned<HttpContext>(perAddress, context => $"{context.Connection.RemoteIpAddress}")
                .WithResponseFields();

            // For endpoints with RequireRateLimiting("per-key"). Requests without a key share one limit.
            var perKey = new TokenBucketLimit
            {
                Policy = "per-key",
                TokenLimit = 20,
                TokensPerPeriod = 10,
            };
            options.AddPolicy("per-key", context =>
            {
                var apiKey = context.Request.Headers["X-Api-Key"].ToString();
                // The partition appears in the name of a Redis key, so it must not be a secret.
                var hash = Convert.ToHexString(SHA256.HashData(Encoding.UTF8.GetBytes(apiKey)));
                return RateLimitPartition.Get(hash, key => limiters.Create(perKey, partition: key));
            });
        });

        var app = builder.Build();
        app.UseRateLimiter();
        #endregion
    }

    public static TokenBucketLimit Block()
    {
        #region block
        var perCustomer = new TokenBucketLimit
        {
            Policy = "per-customer",
            TokenLimit = 2000,
            TokensPerPeriod = 1000,
            BlockSize = 50,
        };
        #endregion
        return perCustomer;
    }

    public static async Task ConcurrencyAsync(IRateLimiters limiters, CancellationToken cancellationToken)
    {
        #region concurrency
        var limit = new ConcurrencyLimit
        {
            Policy = "supplier",
            PermitLimit = 5,
            QueueLimit = 100,
        };
        await using var supplier = limiters.Create(limit, partition: "");

        // An expensive call takes two permits.
        using RateLimitLease lease = await supplier.AcquireAsync(permitCount: 2, cancellationToken);
        if (lease.IsAcquired)
        {
            // Call the supplier. The permits are held until the lease is disposed.
        }
        #endregion
    }
}
