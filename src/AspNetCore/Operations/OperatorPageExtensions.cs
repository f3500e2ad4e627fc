using System.Diagnostics.CodeAnalysis;
using AspireRedis.AspNetCore.Operations;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination;

/// <summary>
/// Provides the page on which operators see and repair events, consumer groups, jobs, locks and servers.
/// </summary>
public static class OperatorPageExtensions
{
    /// <summary>Maps the page for operators, and its JSON endpoints below <c>api/</c>.</summary>
    /// <remarks>
    /// The page covers the streams, jobs and health checks of all services on the deployment. It logs each action with
    /// its user in the category <c>AspireRedis.Audit</c>. Without a policy, it works only in the environment
    /// Development, and only for requests to <c>localhost</c> from the same machine.
    /// </remarks>
    /// <param name="routes">The application or a route group.</param>
    /// <param name="path">The path of the page.</param>
    /// <param name="configure">Sets the policies and other options; null for none.</param>
    /// <returns>
    /// A builder for conventions that apply to all endpoints of the page, such as <c>RequireHost</c>.
    /// </returns>
    /// <exception cref="InvalidOperationException">
    /// The options have no policy outside development, or <c>AddRedisCoordination</c> was not called for their
    /// connection name.
    /// </exception>
    public static IEndpointConventionBuilder MapOperatorPage(
        this IEndpointRouteBuilder routes,
        [StringSyntax("Route")] string path = "/operations",
        Action<OperatorPageOptions>? configure = null)
    {
        ArgumentNullException.ThrowIfNull(routes);

        var services = routes.ServiceProvider;
        var options = CreateOptions(services, configure);
        var page = routes.MapGroup(path).ExcludeFromDescription();
        var gate = ActivatorUtilities.CreateInstance<PageGate>(services, options);

        // Mapping the page must not open the connection.
        var deployment = new Lazy<DeploymentRoot>(() => services.Deployment(options.ConnectionName));
        MapFiles(page, gate, options);
        MapQueries(page, gate, new PageQueries(deployment, options), options.ViewPolicy);
        MapActions(page, gate, new PageActions(deployment, options), options.ActionPolicy ?? options.ViewPolicy);
        return page;
    }

    private static OperatorPageOptions CreateOptions(IServiceProvider services, Action<OperatorPageOptions>? configure)
    {
        var configuration = services.GetRequiredService<IConfiguration>();
        var options = new OperatorPageOptions
        {
            TraceUrl = configuration.GetValue<Uri>("Operations:TraceUrl"),
        };
        configure?.Invoke(options);
        options.ViewPolicy ??= options.ActionPolicy;

        if (options.ViewPolicy is null && !services.GetRequiredService<IHostEnvironment>().IsDevelopment())
        {
            throw new InvalidOperationException(
                "The page for operators shows and changes events. "
                + "Outside development, set its ViewPolicy or ActionPolicy.");
        }

        var registrations = services.GetRequiredService<IServiceProviderIsKeyedService>();
        if (!registrations.IsKeyedService(typeof(IDeadLetters), options.ConnectionName))
        {
            throw new InvalidOperationException(
                "Call AddRedisCoordination for the ConnectionName of the page for operators first.");
        }

        return options;
    }

    private static void MapFiles(RouteGroupBuilder page, PageGate gate, OperatorPageOptions options)
    {
        var policy = options.AsksForToken ? null : options.ViewPolicy;
        page.MapGet("/", gate.ServeFileAsync).ApplyPolicy(policy);
        page.MapGet("/assets/{file}", gate.ServeFileAsync).ApplyPolicy(policy);
    }

    private static void MapQueries(RouteGroupBuilder page, PageGate gate, PageQueries queries, string? policy)
    {
        Map("overview", OverviewAsync);
        Map("events", queries.EventsAsync);
        Map("dead-letters", queries.DeadLettersAsync);
        Map("records", queries.RecordsAsync);
        Map("jobs", queries.JobsAsync);
        Map("locks", queries.LocksAsync);
        Map("servers", queries.ServersAsync);

        void Map(string name, Func<HttpContext, Task<object>> readAsync)
        {
            var endpoint = page.MapGet($"/api/{name}", context => gate.QueryAsync(context, readAsync));
            endpoint.ApplyPolicy(policy);
        }

        async Task<object> OverviewAsync(HttpContext context)
        {
            var mayAct = await gate.MayActAsync(context).ConfigureAwait(false);
            return await queries.OverviewAsync(mayAct, context).ConfigureAwait(false);
        }
    }

    private static void MapActions(RouteGroupBuilder page, PageGate gate, PageActions actions, string? policy)
    {
        Map<GroupRequest>("groups", actions.ChangeGroupAsync);
        Map<KeyRequest>("keys", actions.ChangeKeyAsync);
        Map<DeadLetterRequest>("dead-letters", actions.ChangeDeadLettersAsync);
        Map<RetryRequest>("events", actions.RetryAsync);
        Map<TimerRequest>("timers", actions.ChangeTimerAsync);
        Map<JobRequest>("jobs", actions.ChangeJobAsync);
        Map<ServiceRequest>("services", actions.ForgetServiceAsync);

        void Map<T>(string name, Func<string, T, CancellationToken, Task<object>> changeAsync)
            where T : class
        {
            var endpoint = page.MapPost($"/api/{name}/{{action}}", context => gate.ActAsync(context, changeAsync));
            endpoint.ApplyPolicy(policy);
        }
    }

    // The middleware signs the user in and sends challenges. The gate checks the policies again.
    private static void ApplyPolicy(this IEndpointConventionBuilder endpoint, string? policy)
    {
        if (policy is null)
        {
            endpoint.AllowAnonymous();
        }
        else
        {
            endpoint.RequireAuthorization(policy);
        }
    }
}
