using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>Makes an application without a name fail at startup if it has an idempotent endpoint. The keys belong to that name.</summary>
internal sealed class ServiceNameCheck : IStartupFilter
{
    public Action<IApplicationBuilder> Configure(Action<IApplicationBuilder> next) => app =>
    {
        // The endpoints do not exist before this call.
        next(app);

        if (DocumentGenerator.IsRunning)
        {
            return;
        }

        var service = app.ApplicationServices.Deployment().Store.Service;
        if (service.IsMissing && HasIdempotentEndpoint(app.ApplicationServices))
        {
            service.ThrowIfMissing();
        }
    };

    private static bool HasIdempotentEndpoint(IServiceProvider services)
    {
        var endpoints = services.GetService<EndpointDataSource>()?.Endpoints ?? [];
        return endpoints.Any(endpoint => IdempotencyPolicy.OptionsOf(endpoint.Metadata) is not null);
    }
}
