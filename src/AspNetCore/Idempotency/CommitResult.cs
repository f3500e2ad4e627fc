using System.Reflection;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Metadata;
using Microsoft.AspNetCore.Mvc;
using Microsoft.AspNetCore.Mvc.Infrastructure;

namespace AspireRedis.Coordination;

/// <summary>The response of a request's final commit. Return it from the endpoint or the action. Immutable.</summary>
/// <typeparam name="TResult">The type that the transaction returns. It describes the response in OpenAPI.</typeparam>
public sealed class CommitResult<TResult> : ActionResult, IResult, IEndpointMetadataProvider
{
    private readonly IResult _response;

    internal CommitResult(IResult response)
    {
        _response = response;
    }

    /// <inheritdoc/>
    public override Task ExecuteResultAsync(ActionContext context) => _response.ExecuteAsync(context.HttpContext);

    Task IResult.ExecuteAsync(HttpContext httpContext) => _response.ExecuteAsync(httpContext);

    static void IEndpointMetadataProvider.PopulateMetadata(MethodInfo method, EndpointBuilder builder)
    {
        var type = typeof(TResult);
        if (type.IsAssignableTo(typeof(IEndpointMetadataProvider)))
        {
            // C# cannot call a static interface method of a type parameter that has no constraint.
            var populate = typeof(CommitResult<TResult>)
                .GetMethod(nameof(Populate), BindingFlags.NonPublic | BindingFlags.Static)!;
            populate.MakeGenericMethod(type).Invoke(null, [method, builder]);
            return;
        }

        Type[] results = [typeof(IResult), typeof(IActionResult), typeof(IConvertToActionResult)];
        if (!results.Any(type.IsAssignableTo))
        {
            var contentType = type == typeof(string) ? "text/plain" : "application/json";
            builder.Metadata.Add(new ProducesResponseTypeMetadata(StatusCodes.Status200OK, type, [contentType]));
        }
    }

    private static void Populate<T>(MethodInfo method, EndpointBuilder builder)
        where T : IEndpointMetadataProvider
    {
        T.PopulateMetadata(method, builder);
    }
}
