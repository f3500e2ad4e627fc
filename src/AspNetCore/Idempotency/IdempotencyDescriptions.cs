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
    private static readonly int[] s_errorStatuses = [400, 409, 422];

    private readonly EmptyModelMetadataProvider _models = new();

    public int Order => 0;

    public void OnProvidersExecuting(ApiDescriptionProviderContext context)
    {
    }

    public void OnProvidersExecuted(ApiDescriptionProviderContext context)
    {
        var endpoints = services.GetRequiredService<EndpointDataSource>().Endpoints;
        foreach (var api in context.Results)
        {
            if (IdempotencyPolicy.IsSafe(api.HttpMethod ?? ""))
            {
                continue;
            }

            // The descriptor of a controller's action lacks the metadata that was added to MapControllers.
            var action = endpoints.FirstOrDefault(
                endpoint => endpoint.Metadata.GetMetadata<ActionDescriptor>() == api.ActionDescriptor);
            var metadata = action?.Metadata ?? new EndpointMetadataCollection(api.ActionDescriptor.EndpointMetadata);
            if (IdempotencyPolicy.OptionsOf(metadata) is { } options)
            {
                DescribeHeader(api, options);
                DescribeErrors(api);
            }
        }
    }

    private static bool IsKeyHeader(ApiParameterDescription parameter)
    {
        return parameter.Source == BindingSource.Header
            && IdempotentRequest.Header.Equals(parameter.Name, StringComparison.OrdinalIgnoreCase);
    }

    private void DescribeHeader(ApiDescription api, IdempotencyOptions options)
    {
        var header = api.ParameterDescriptions.FirstOrDefault(IsKeyHeader);
        if (header is null)
        {
            header = new ApiParameterDescription
            {
                Name = IdempotentRequest.Header,
                Source = BindingSource.Header,
                Type = typeof(string),
                ModelMetadata = _models.GetMetadataForType(typeof(string)),
            };
            api.ParameterDescriptions.Add(header);
        }

        header.IsRequired = !options.IsOptional;
    }

    private void DescribeErrors(ApiDescription api)
    {
        var responses = api.SupportedResponseTypes;
        if (responses.Count == 0)
        {
            // Generators assume status 200 only if the list is empty.
            responses.Add(new ApiResponseType { StatusCode = StatusCodes.Status200OK });
        }

        foreach (var status in s_errorStatuses)
        {
            if (responses.Any(response => response.StatusCode == status))
            {
                continue;
            }

            responses.Add(new ApiResponseType
            {
                StatusCode = status,
                Type = typeof(ProblemDetails),
                ModelMetadata = _models.GetMetadataForType(typeof(ProblemDetails)),
                ApiResponseFormats = [new() { MediaType = "application/problem+json" }],
            });
        }
    }
}
