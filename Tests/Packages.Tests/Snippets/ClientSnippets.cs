using AspireRedis.Coordination;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Packages.Tests.Snippets;

/// <summary>Contains the code from the packages' README files that is not in a sample.</summary>
internal static class ClientSnippets
{
    public static void Application(string[] args)
    {
        #region client
        var builder = WebApplication.CreateBuilder(args);
        builder.AddRedisCoordination();   // Reads ConnectionStrings:redis, for example localhost:6379.
        var app = builder.Build();
        app.MapHealthChecks("/health");
        app.MapOperatorPage("/operations", page => page.ActionPolicy = "operators");

        app.MapPost("/items/{item}/sell", async (string item, ILeaseProvider leases, CancellationToken token) =>
        {
            await using var lease = await leases.AcquireAsync($"lock:{item}", cancellationToken: token);

            // Only one request at a time works on this item, in all instances of the service.
        });
        #endregion
    }

    public static void OperatorPage(WebApplication app)
    {
        #region operator-page
        app.MapOperatorPage("/operations", page =>
        {
            page.ViewPolicy = "support";       // Users who may view the page. Include the operators.
            page.ActionPolicy = "operators";   // Users who may also make changes.
            page.Records.Add("order");         // The record types and projections that the page may show.
            page.HiddenFields.Add("email");
        });
        #endregion
    }
}
