using AspireRedis.Coordination.Common;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>Makes the application fail at startup if nothing protects a page outside development.</summary>
/// <remarks><c>MapOperatorPage</c> cannot check this, because <c>RequireAuthorization</c> is called after it.</remarks>
internal sealed class PageStartCheck : IStartupFilter
{
    /// <summary>Gets or sets a value indicating whether the application has mapped a page outside development.</summary>
    public bool IsNeeded { get; set; }

    public Action<IApplicationBuilder> Configure(Action<IApplicationBuilder> next) => app =>
    {
        // The endpoints do not exist before this call.
        next(app);

        // A build runs outside development, but serves no requests.
        if (!IsNeeded || DocumentGenerator.IsRunning)
        {
            return;
        }

        var endpoints = app.ApplicationServices.GetRequiredService<EndpointDataSource>().Endpoints;
        if (endpoints.Any(endpoint => endpoint.Metadata.GetMetadata<ApplicationPolicy>() is { IsMissing: true }))
        {
            throw new InvalidOperationException(
                "The page for operators shows the events of all users. Outside development, it needs a policy that demands more than a "
                + "sign-in, such as a role or a claim. Set that as its ViewPolicy or ActionPolicy, or pass it to RequireAuthorization.");
        }
    };
}
