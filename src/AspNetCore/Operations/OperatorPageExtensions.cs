using System.Diagnostics.CodeAnalysis;
using AspireRedis.AspNetCore.Operations;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination;

/// <summary>Provides the page on which operators see and repair events, consumer groups, jobs, locks and servers.</summary>
public static class OperatorPageExtensions
{
    /// <summary>Maps the page for operators, and its JSON endpoints below <c>api/</c>.</summary>
    /// <remarks>
    /// The page covers the streams, jobs and health checks of all services on the deployment. It logs each action with its user in the
    /// category <c>AspireRedis.Audit</c>. Without a policy, it works only in the environment Development, and only for requests to
    /// <c>localhost</c> from the same machine.
    /// </remarks>
    /// <param name="routes">The application or a route group.</param>
    /// <param name="path">The path of the page.</param>
    /// <param name="configure">Sets the policies and other options; null for none.</param>
    /// <returns>A builder for conventions that apply to all endpoints of the page, such as <c>RequireHost</c>.</returns>
    /// <exception cref="InvalidOperationException">
    /// The options have no policy outside development, or <c>AddRedisCoordination</c> was not called for their connection name.
    /// </exception>
    public static IEndpointConventionBuilder MapOperatorPage(
        this IEndpointRouteBuilder routes, [StringSyntax("Route")] string path = "/operations",
        Action<OperatorPageOptions>? configure = null)
    {
        ArgumentNullException.ThrowIfNull(routes);
        var options = new OperatorPageOptions();
        var services = routes.ServiceProvider;
        options.TraceUrl = services.GetRequiredService<IConfiguration>().GetValue<Uri>("Operations:TraceUrl");
        configure?.Invoke(options);
        options.ViewPolicy ??= options.ActionPolicy;
        if (options.ViewPolicy is null && !services.GetRequiredService<IHostEnvironment>().IsDevelopment())
        {
            throw new InvalidOperationException(
                "The page for operators shows and changes events. Outside development, set its ViewPolicy or ActionPolicy.");
        }
        if (!services.GetRequiredService<IServiceProviderIsKeyedService>().IsKeyedService(typeof(IDeadLetters), options.ConnectionName))
        {
            throw new InvalidOperationException("Call AddRedisCoordination for the ConnectionName of the page for operators first.");
        }
        var page = routes.MapGroup(path).ExcludeFromDescription();
        var gate = ActivatorUtilities.CreateInstance<PageGate>(services, options);
        
        // Mapping the page must not open the connection.
        var deployment = new Lazy<DeploymentRoot>(() => services.Deployment(options.ConnectionName));
        var queries = new PageQueries(deployment, options);
        var actions = new PageActions(deployment, options);

        Require(page.MapGet("/", gate.ServeFileAsync), options.AsksForToken ? null : options.ViewPolicy);
        Require(page.MapGet("/assets/{file}", gate.ServeFileAsync), options.AsksForToken ? null : options.ViewPolicy);
        Query("overview", async context
            => await queries.OverviewAsync(await gate.MayActAsync(context).ConfigureAwait(false), context).ConfigureAwait(false));
        Query("events", queries.EventsAsync);
        Query("dead-letters", queries.DeadLettersAsync);
        Query("records", queries.RecordsAsync);
        Query("jobs", queries.JobsAsync);
        Query("locks", queries.LocksAsync);
        Query("servers", queries.ServersAsync);
        Act<GroupRequest>("groups", actions.ChangeGroupAsync);
        Act<KeyRequest>("keys", actions.ChangeKeyAsync);
        Act<DeadLetterRequest>("dead-letters", actions.ChangeDeadLettersAsync);
        Act<RetryRequest>("events", actions.RetryAsync);
        Act<TimerRequest>("timers", actions.ChangeTimerAsync);
        Act<JobRequest>("jobs", actions.ChangeJobAsync);
        Act<ServiceRequest>("services", actions.ForgetServiceAsync);
        return page;

        void Query(string name, Func<HttpContext, Task<object>> readAsync)
            => Require(page.MapGet($"/api/{name}", context => gate.QueryAsync(context, readAsync)), options.ViewPolicy);

        void Act<T>(string name, Func<string, T, CancellationToken, Task<object>> changeAsync)
            where T : class => Require(page.MapPost($"/api/{name}/{{action}}", context => gate.ActAsync(context, changeAsync)),
                options.ActionPolicy ?? options.ViewPolicy);

        // The middleware signs the user in and sends challenges. The gate checks the policies again.
        static void Require(IEndpointConventionBuilder endpoint, string? policy)
            => _ = policy is null ? endpoint.AllowAnonymous() : endpoint.RequireAuthorization(policy);
    }
}
