using System.Threading.RateLimiting;
using AspireRedis.Coordination;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.RateLimiting;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code from docs/guides/rate-limits.md.</summary>
internal static class RateLimitSnippets
{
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

    public static void LimitEachCustomer(WebApplicationBuilder builder)
    {
        #region each-customer
        builder.Services.AddOptions<RateLimiterOptions>().Configure<IRateLimiters>((options, limiters) =>
            options.AddPolicy("rentals", http =>
            {
                var permits = http.User.HasClaim("plan", "pro") ? 100 : 5;
                var limit = new FixedWindowLimit { Policy = "rentals", PermitLimit = permits, Window = TimeSpan.FromMinutes(1) };
                var customer = $"{http.GetRouteValue("customer")}";
                return RateLimitPartition.Get((customer, limit), _ => limiters.Create(limit, customer));
            }));
        #endregion
    }
}
