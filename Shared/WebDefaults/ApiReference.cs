using System.Globalization;
using System.Net.Mime;
using System.Text.Json;
using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.OpenApi;
using Microsoft.AspNetCore.WebUtilities;
using Microsoft.OpenApi;
using Scalar.AspNetCore;

namespace AspireRedis.WebDefaults;

/// <summary>Serves an API's OpenAPI description.</summary>
public static class ApiReference
{
    private const string Scheme = "Bearer";

    /// <summary>
    /// Maps <c>/openapi/v1.json</c>. In Development, also maps the page <c>/scalar</c>, which shows the API and can send requests.
    /// </summary>
    public static void MapApiReference(this WebApplication app)
    {
        // MapOpenApi would build the document for each request, and keep each requested name in memory for ever.
        var document = new Lazy<Task<string>>(() => CreateDocumentAsync(app.Services));
        app.MapGet("/openapi/v1.json", async () => TypedResults.Text(await document.Value, MediaTypeNames.Application.Json))
            .AllowAnonymous()
            .ExcludeFromDescription();
        if (app.Environment.IsDevelopment())
        {
            app.MapScalarApiReference(options => options.DisableDefaultFonts().DisableAgent().DisableMcp().DisableTelemetry())
                .AllowAnonymous();
        }
    }

    /// <summary>Adds the errors that all endpoints share, and marks the endpoints that require an API key or a token.</summary>
    public static void Configure(OpenApiOptions options)
    {
        options.AddDocumentTransformer((document, _, _) =>
        {
            // The service does not know the address at which a caller reaches it, for example through a proxy.
            document.Servers = [new OpenApiServer { Url = "/" }];
            document.AddComponent(Scheme, new OpenApiSecurityScheme
            {
                Type = SecuritySchemeType.Http,
                Scheme = "bearer",
                Description = "A token, or the OPERATOR_KEY that './run' writes to endpoints.env.",
            });
            return Task.CompletedTask;
        });
        options.AddOperationTransformer((operation, context, _) =>
        {
            DescribeCommonRules(operation, context);
            return Task.CompletedTask;
        });
    }

    /// <summary>Sets the body with which the API reference fills in a request.</summary>
    public static RouteHandlerBuilder WithRequestExample(this RouteHandlerBuilder endpoint, object body)
    {
        return endpoint.AddOpenApiOperationTransformer((operation, _, _) =>
        {
            var json = (OpenApiMediaType)operation.RequestBody!.Content![MediaTypeNames.Application.Json];
            json.Example = JsonSerializer.SerializeToNode(body);
            return Task.CompletedTask;
        });
    }

    /// <summary>Sets the value with which the API reference fills in a parameter. An endpoint's example replaces its group's.</summary>
    public static TBuilder WithParameterExample<TBuilder>(this TBuilder endpoints, string name, string value)
        where TBuilder : IEndpointConventionBuilder
    {
        return endpoints.AddOpenApiOperationTransformer((operation, _, _) =>
        {
            var parameter = operation.Parameters?.OfType<OpenApiParameter>().FirstOrDefault(candidate => candidate.Name == name);
            parameter?.Example = value;
            return Task.CompletedTask;
        });
    }

    private static void DescribeCommonRules(OpenApiOperation operation, OpenApiOperationTransformerContext context)
    {
        if (operation.RequestBody is not null || operation.Parameters?.Any(parameter => parameter.In == ParameterLocation.Query) == true)
        {
            AddProblem(StatusCodes.Status400BadRequest);
        }
        if (!context.Description.ActionDescriptor.EndpointMetadata.OfType<IAllowAnonymous>().Any())
        {
            var scheme = new OpenApiSecuritySchemeReference(Scheme, context.Document);
            operation.Security = [new OpenApiSecurityRequirement { [scheme] = [] }];
            AddProblem(StatusCodes.Status401Unauthorized);
            AddProblem(StatusCodes.Status403Forbidden);
        }
        AddProblem(StatusCodes.Status503ServiceUnavailable);
        AddProblem(StatusCodes.Status504GatewayTimeout);

        void AddProblem(int status)
        {
            var problem = new OpenApiMediaType { Schema = new OpenApiSchemaReference("ProblemDetails", context.Document) };
            var response = new OpenApiResponse
            {
                Description = ReasonPhrases.GetReasonPhrase(status),
                Content = new Dictionary<string, IOpenApiMediaType> { [MediaTypeNames.Application.ProblemJson] = problem },
            };
            operation.Responses!.TryAdd(status.ToString(CultureInfo.InvariantCulture), response);
        }
    }

    private static async Task<string> CreateDocumentAsync(IServiceProvider services)
    {
        var document = await services.GetRequiredKeyedService<IOpenApiDocumentProvider>("v1").GetOpenApiDocumentAsync();
        return await document.SerializeAsJsonAsync(OpenApiSpecVersion.OpenApi3_1);
    }
}
