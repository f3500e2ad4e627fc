using AspireRedis.Coordination;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Mvc;
using Microsoft.AspNetCore.Mvc.Abstractions;
using Microsoft.AspNetCore.Mvc.ApiExplorer;
using Microsoft.AspNetCore.Mvc.ModelBinding;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>Adds the header and its errors to the descriptions from which OpenAPI documents are generated.</summary>
internal sealed class IdempotencyDescriptions(IServiceProvider services) : IApiDescriptionProvider
{
    private static readonly int[] s_errors = [400, 409, 410, 422];

    private readonly EmptyModelMetadataProvider _models = new();

    public int Order => 0;

    public void OnProvidersExecuting(ApiDescriptionProviderContext context)
    {
    }

    public void OnProvidersExecuted(ApiDescriptionProviderContext context)
    {
        var endpoints = services.GetRequiredService<EndpointDataSource>().Endpoints;
        foreach (var api in context.Results.Where(api => !IdempotencyPolicy.IsSafe(api.HttpMethod ?? "")))
        {
            // The descriptor of a controller's action lacks the metadata that was added to MapControllers.
            var action = endpoints.FirstOrDefault(endpoint => endpoint.Metadata.GetMetadata<ActionDescriptor>() == api.ActionDescriptor);
            if (IdempotencyPolicy.OptionsOf(action?.Metadata ?? new(api.ActionDescriptor.EndpointMetadata)) is { } options)
            {
                Describe(api, options);
            }
        }
    }

    private void Describe(ApiDescription api, IdempotencyOptions options)
    {
        var header = api.ParameterDescriptions.FirstOrDefault(parameter => parameter.Source == BindingSource.Header
            && IdempotentRequest.Header.Equals(parameter.Name, StringComparison.OrdinalIgnoreCase));
        if (header is null)
        {
            header = new() { Name = IdempotentRequest.Header, Source = BindingSource.Header, Type = typeof(string) };
            header.ModelMetadata = _models.GetMetadataForType(typeof(string));
            api.ParameterDescriptions.Add(header);
        }
        header.IsRequired = !options.IsOptional;

        if (api.SupportedResponseTypes.Count == 0)
        {
            // Generators assume status 200 only if the list is empty.
            api.SupportedResponseTypes.Add(new() { StatusCode = StatusCodes.Status200OK });
        }
        foreach (var status in s_errors.Except(api.SupportedResponseTypes.Select(response => response.StatusCode)).ToList())
        {
            api.SupportedResponseTypes.Add(new()
            {
                StatusCode = status,
                Type = typeof(ProblemDetails),
                ModelMetadata = _models.GetMetadataForType(typeof(ProblemDetails)),
                ApiResponseFormats = [new() { MediaType = "application/problem+json" }],
            });
        }
    }
}
