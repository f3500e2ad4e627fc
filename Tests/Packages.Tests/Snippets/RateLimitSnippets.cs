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
        var limit = new FixedWindowLimit { Policy = "rentals", PermitLimit = 5, Window = TimeSpan.FromMinutes(1) };
        builder.Services.AddOptions<RateLimiterOptions>().Configure<IRateLimiters>((options, limiters) =>
            options.AddPolicy("rentals", http =>
                RateLimitPartition.Get($"{http.GetRouteValue("customer")}", customer => limiters.Create(limit, customer))));
        #endregion
    }
}
