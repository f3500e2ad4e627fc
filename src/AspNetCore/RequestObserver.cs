using AspireRedis.Coordination.Queue;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;

namespace AspireRedis.AspNetCore;

/// <summary>Runs each request inside the <see cref="IWorkObserver"/>, if the application has a SQL outbox.</summary>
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

    private static async Task<bool> RunAsync(HttpContext context, RequestDelegate rest)
    {
        await rest(context).ConfigureAwait(false);
        return context.Response.StatusCode < StatusCodes.Status400BadRequest;
    }
}
