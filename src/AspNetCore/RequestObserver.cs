using AspireRedis.Coordination.Queue;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;

namespace AspireRedis.AspNetCore;

/// <summary>Fails a request that would report a success with an unsaved event, if the application has a SQL outbox.</summary>
internal sealed class RequestObserver(IWorkObserver? observer = null) : IStartupFilter
{
    public Action<IApplicationBuilder> Configure(Action<IApplicationBuilder> next) => app =>
    {
        if (observer is not null)
        {
            app.Use((context, rest) => observer.ObserveAsync(context.RequestServices, () => RunAsync(context, rest)));
        }

        next(app);
    };

    private static bool IsSuccess(HttpContext context) => context.Response.StatusCode < StatusCodes.Status400BadRequest;

    private async Task<bool> RunAsync(HttpContext context, RequestDelegate rest)
    {
        // The server answers 500 if this callback throws.
        context.Response.OnStarting(CheckAsync);
        await rest(context).ConfigureAwait(false);
        if (!context.Response.HasStarted)
        {
            // A response without a body starts only after the observed work has ended.
            await CheckAsync().ConfigureAwait(false);
        }

        return IsSuccess(context);

        Task CheckAsync()
        {
            if (IsSuccess(context))
            {
                observer!.ThrowIfEventsAreUnsaved(context.RequestServices);
            }

            return Task.CompletedTask;
        }
    }
}
