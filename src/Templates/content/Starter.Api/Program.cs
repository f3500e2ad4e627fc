using AspireRedis.Coordination;
using Microsoft.AspNetCore.Authentication;
using OpenTelemetry;
using OpenTelemetry.Trace;
using Starter.Api;
using Starter.Contracts;

var builder = WebApplication.CreateBuilder(args);
builder.AddRedisCoordination().AddHandler<HoldExpired, FreeSeat>("expiry");

// While Redis is unavailable, requests get status 503 with Retry-After.
builder.Services.AddProblemDetails().AddExceptionHandler<RedisExceptionHandler>();
builder.Services.AddHealthChecks().LogChanges();

builder.Services.AddAuthentication().AddScheme<AuthenticationSchemeOptions, OperatorKeyHandler>("OperatorKey", null);
builder.Services.AddAuthorizationBuilder().AddPolicy("operators", policy => policy.RequireRole(OperatorKeyHandler.Role));

// Sends traces, metrics and logs to the Aspire dashboard, or to your collector.
if (!string.IsNullOrEmpty(builder.Configuration["OTEL_EXPORTER_OTLP_ENDPOINT"]))
{
    builder.Services.AddOpenTelemetry()
        .WithTracing(tracing => tracing.AddAspNetCoreInstrumentation(options =>
        {
            // ASP.NET Core adds the visitor's IP address to the span of each request. It is personal data.
            options.EnrichWithHttpResponse = (span, _) => span
                .SetTag("client.address", null)
                .SetTag("network.peer.address", null)
                .SetTag("network.peer.port", null);
        }))
        .WithMetrics()
        .WithLogging()
        .UseOtlpExporter();
}

var app = builder.Build();
app.UseExceptionHandler(new ExceptionHandlerOptions
{
    // In development, ASP.NET Core reports an invalid request with an exception.
    StatusCodeSelector = exception => exception is BadHttpRequestException bad ? bad.StatusCode : 500,
});

// /health shows whether the service can use Redis. /alive only shows that the process responds.
app.MapHealthChecks("/health");
app.MapHealthChecks("/alive", new() { Predicate = _ => false });

app.MapOperatorPage(configure: page =>
{
    page.Records.Add("seat");
    page.Records.Add("seat-demand");
    if (!app.Environment.IsDevelopment())
    {
        page.ActionPolicy = "operators";
        page.AsksForToken = true;
    }
});

// Exactly one buyer gets a seat, however many instances run. The record, the event and the timer are committed together.
app.MapPost("/seats/{id:maxlength(64)}/hold", (string id, string buyer, IRedisStore store) =>
    store.TransactAsync(async tx =>
    {
        if (await tx.GetAsync<Seat>(id) is not null)
        {
            return Results.Conflict();
        }

        tx.Set(id, new Seat(buyer));
        tx.Publish(new SeatHeld(id, buyer));
        tx.Schedule(new HoldExpired(id), TimeSpan.FromMinutes(5), key: id);
        return Results.Ok();
    }));

var stopping = app.Lifetime.ApplicationStopping;
try
{
    app.Run();
}
catch (OperationCanceledException) when (stopping.IsCancellationRequested)
{
    // The service was stopped before it had started.
}
