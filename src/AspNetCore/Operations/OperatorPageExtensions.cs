using System.Diagnostics.CodeAnalysis;
using AspireRedis.AspNetCore.Operations;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>
/// Provides the page on which operators see and repair events, consumer groups, jobs, locks and servers.
/// </summary>
public static class OperatorPageExtensions
{
    /// <summary>Maps the page for operators, and its JSON endpoints below <c>api/</c>.</summary>
    /// <remarks>
    /// The page covers the streams, jobs and health checks of all services on the deployment. It logs actions, reads of
    /// data and refusals in the category <c>AspireRedis.Audit</c>. <c>RequireAuthorization</c> applies in addition to the
    /// page's policies. Unless one of them demands more than a sign-in, the application starts only in the environment
    /// Development, and the page accepts only direct requests to <c>localhost</c> from the same machine.
    /// </remarks>
    /// <param name="routes">The application or a route group.</param>
    /// <param name="path">The path of the page.</param>
    /// <param name="configure">Sets the policies and other options; null for none.</param>
    /// <returns>
    /// A builder for conventions that apply to all endpoints of the page, such as <c>RequireAuthorization</c>.
    /// </returns>
    /// <exception cref="InvalidOperationException">
    /// <c>AddRedisCoordination</c> was not called for the configured connection name.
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
        var loggers = services.GetRequiredService<ILoggerFactory>();
        var permissionLog = new PermissionLog(loggers.CreateLogger<PermissionLog>());
        var clock = services.GetService<TimeProvider>() ?? TimeProvider.System;
        var audit = new PageAudit(loggers.CreateLogger("AspireRedis.Audit"), clock);
        MapEndpoints(new PageRoutes(page, options, audit, permissionLog));
        return page;
    }

    private static OperatorPageOptions CreateOptions(IServiceProvider services, Action<OperatorPageOptions>? configure)
    {
        var configuration = services.GetRequiredService<IConfiguration>();
        var options = new OperatorPageOptions
        {
            TraceUrl = configuration.GetValue<Uri>("Operations:TraceUrl"),
            IsDevelopment = services.GetRequiredService<IHostEnvironment>().IsDevelopment(),
        };
        configure?.Invoke(options);
        options.ViewPolicy ??= options.ActionPolicy;

        // Without this check, the page still refuses each request that lacks a policy.
        services.GetService<PageStartCheck>()?.IsNeeded = !options.IsDevelopment;

        var registrations = services.GetRequiredService<IServiceProviderIsKeyedService>();
        if (!registrations.IsKeyedService(typeof(IDeadLetters), options.ConnectionName))
        {
            throw new InvalidOperationException(
                "Call AddRedisCoordination for the ConnectionName of the page for operators first.");
        }

        return options;
    }

    private static void MapEndpoints(PageRoutes routes)
    {
        routes.MapFiles("/");
        routes.MapFiles("/assets/{file}");

        routes.MapQuery("overview", PageQueries.GetOverviewAsync);
        routes.MapQuery("findings", OtherFindings.GetAsync);
        routes.MapQuery("events", PageQueries.GetEventsAsync);
        routes.MapQuery("dead-letters", PageQueries.GetDeadLettersAsync);
        routes.MapQuery("keys", PageQueries.GetBacklogAsync);
        routes.MapQuery("records", PageQueries.GetRecordsAsync);
        routes.MapQuery("jobs", PageQueries.GetJobsAsync);
        routes.MapQuery("locks", PageQueries.GetLocksAsync);
        routes.MapQuery("servers", PageQueries.GetServersAsync);
        routes.MapQuery("sagas", SagaPage.GetAsync);
        routes.MapQuery("sagas/ids", SagaPage.GetIdsAsync);

        routes.MapAction<GroupRequest>("groups/pause", PageActions.PauseGroupAsync);
        routes.MapAction<GroupRequest>("groups/resume", PageActions.ResumeGroupAsync);
        routes.MapAction<KeyRequest>("keys/pause", PageActions.PauseKeyAsync);
        routes.MapAction<KeyRequest>("keys/resume", PageActions.ResumeKeyAsync);
        routes.MapAction<BacklogRequest>("keys/delete", PageActions.DeleteBacklogAsync);
        routes.MapAction<RequeueRequest>("dead-letters/requeue", PageActions.RequeueDeadLetterAsync);
        routes.MapAction<DeadLetterRequest>("dead-letters/delete", PageActions.DeleteDeadLetterAsync);
        routes.MapAction<DeadLetterBatchRequest>("dead-letters/requeue-all", PageActions.RequeueDeadLettersAsync);
        routes.MapAction<DeadLetterBatchRequest>("dead-letters/delete-all", PageActions.DeleteDeadLettersAsync);
        routes.MapAction<TimerRequest>("timers/run", PageActions.RunTimerAsync);
        routes.MapAction<TimerRequest>("timers/cancel", PageActions.CancelTimerAsync);
        routes.MapAction<JobRequest>("jobs/run", PageActions.RunJobAsync);
        routes.MapAction<JobRequest>("jobs/cancel", PageActions.CancelJobAsync);
        routes.MapAction<JobRequest>("jobs/pause", PageActions.PauseJobAsync);
        routes.MapAction<JobRequest>("jobs/resume", PageActions.ResumeJobAsync);
        routes.MapAction<RetryRequest>("events/retry", PageActions.RetryAsync);
        routes.MapAction<ServiceRequest>("services/forget", PageActions.ForgetServiceAsync);
        MapRepair("sagas/retry", SagaRepair.Retry);
        MapRepair("sagas/skip", SagaRepair.Skip);
        MapRepair("sagas/cancel", SagaRepair.Cancel);
        MapRepair("sagas/abort", SagaRepair.Abort);

        void MapRepair(string path, SagaRepair repair)
        {
            routes.MapAction<SagaRequest>(path, (scope, request) => SagaPage.RepairAsync(scope, request, repair));
            routes.MapAction<AllSagasRequest>($"{path}-all", (scope, request) => SagaPage.RepairAllAsync(scope, request, repair));
        }
    }
}
