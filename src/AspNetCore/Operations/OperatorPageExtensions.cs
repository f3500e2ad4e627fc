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
    /// No authorization policy is set outside development, or <c>AddRedisCoordination</c> was not called for the
    /// configured connection name.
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
        MapProcesses(page, gate, new ProcessPage(deployment, options), options);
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
        Map("overview", GetOverviewAsync);
        Map("events", queries.GetEventsAsync);
        Map("dead-letters", queries.GetDeadLettersAsync);
        Map("records", queries.GetRecordsAsync);
        Map("jobs", queries.GetJobsAsync);
        Map("locks", queries.GetLocksAsync);
        Map("servers", queries.GetServersAsync);

        void Map(string name, Func<HttpContext, Task<object>> readAsync)
        {
            var endpoint = page.MapGet($"/api/{name}", context => gate.QueryAsync(context, readAsync));
            endpoint.ApplyPolicy(policy);
        }

        async Task<object> GetOverviewAsync(HttpContext context)
        {
            var mayAct = await gate.MayActAsync(context).ConfigureAwait(false);
            return await queries.GetOverviewAsync(mayAct, context).ConfigureAwait(false);
        }
    }

    private static void MapActions(RouteGroupBuilder page, PageGate gate, PageActions actions, string? policy)
    {
        Map("groups", new()
        {
            ["pause"] = Handle<GroupRequest>(actions.PauseGroupAsync),
            ["resume"] = Handle<GroupRequest>(actions.ResumeGroupAsync),
        });
        Map("keys", new()
        {
            ["pause"] = Handle<KeyRequest>(actions.PauseKeyAsync),
            ["resume"] = Handle<KeyRequest>(actions.ResumeKeyAsync),
            ["delete"] = Handle<KeyRequest>(actions.DeleteBacklogAsync),
        });
        Map("dead-letters", new()
        {
            ["requeue"] = Handle<RequeueRequest>(actions.RequeueDeadLetterAsync),
            ["delete"] = Handle<DeadLetterRequest>(actions.DeleteDeadLetterAsync),
            ["requeue-all"] = gate.CreateHandler<DeadLetterBatchRequest, DeadLetterBatch>(actions.RequeueDeadLettersAsync),
            ["delete-all"] = gate.CreateHandler<DeadLetterBatchRequest, DeadLetterBatch>(actions.DeleteDeadLettersAsync),
        });
        Map("timers", new()
        {
            ["run"] = Handle<TimerRequest>(actions.RunTimerAsync),
            ["cancel"] = Handle<TimerRequest>(actions.CancelTimerAsync),
        });
        Map("jobs", new()
        {
            ["run"] = Handle<JobRequest>(actions.RunJobAsync),
            ["cancel"] = Handle<JobRequest>(actions.CancelJobAsync),
            ["pause"] = Handle<JobRequest>(actions.PauseJobAsync),
            ["resume"] = Handle<JobRequest>(actions.ResumeJobAsync),
        });
        Map("events", new() { ["retry"] = Handle<RetryRequest>(actions.RetryAsync) });
        Map("services", new() { ["forget"] = Handle<ServiceRequest>(actions.ForgetServiceAsync) });

        RequestDelegate Handle<TRequest>(Func<TRequest, CancellationToken, Task<ChangeCount>> actAsync)
            where TRequest : class
            => gate.CreateHandler(actAsync);

        void Map(string name, Dictionary<string, RequestDelegate> handlers)
        {
            var endpoint = page.MapPost($"/api/{name}/{{action}}", context => gate.DispatchAsync(context, handlers));
            endpoint.ApplyPolicy(policy);
        }
    }

    private static void MapProcesses(RouteGroupBuilder page, PageGate gate, ProcessPage processes, OperatorPageOptions options)
    {
        var handlers = new Dictionary<string, RequestDelegate>
        {
            ["retry"] = Send(ProcessCommand.Retry),
            ["skip"] = Send(ProcessCommand.Skip),
            ["cancel"] = Send(ProcessCommand.Cancel),
        };
        page.MapGet("/api/processes", context => gate.QueryAsync(context, processes.GetAsync))
            .ApplyPolicy(options.ViewPolicy);
        page.MapPost("/api/processes/{action}", context => gate.DispatchAsync(context, handlers))
            .ApplyPolicy(options.ActionPolicy ?? options.ViewPolicy);

        RequestDelegate Send(ProcessCommand command)
            => gate.CreateHandler((ProcessRequest request, CancellationToken token) => processes.SendAsync(command, request, token));
    }

    // The middleware signs the user in and sends challenges. PageGate checks the policies again.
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
