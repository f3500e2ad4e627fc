using System.Net.Mime;
using Microsoft.AspNetCore.Authorization;
using Microsoft.AspNetCore.OpenApi;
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

    /// <summary>Marks the endpoints that require an API key or a token.</summary>
    public static void Configure(OpenApiOptions options)
    {
        options.AddDocumentTransformer((document, _, _) =>
        {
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
            if (!context.Description.ActionDescriptor.EndpointMetadata.OfType<IAllowAnonymous>().Any())
            {
                var scheme = new OpenApiSecuritySchemeReference(Scheme, context.Document);
                operation.Security = [new OpenApiSecurityRequirement { [scheme] = [] }];
            }
            return Task.CompletedTask;
        });
    }

    private static async Task<string> CreateDocumentAsync(IServiceProvider services)
    {
        var document = await services.GetRequiredKeyedService<IOpenApiDocumentProvider>("v1").GetOpenApiDocumentAsync();
        return await document.SerializeAsJsonAsync(OpenApiSpecVersion.OpenApi3_1);
    }
}
