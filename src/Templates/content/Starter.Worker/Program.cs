using AspireRedis.Coordination;
using OpenTelemetry;
using Starter.Contracts;
using Starter.Worker;

var builder = WebApplication.CreateBuilder(args);

// Each group gets every event. Another service needs another group name, or the two would split the events between them.
builder.AddRedisCoordination().AddHandler<SeatHeld, CountHolds>("statistics");

builder.Services.AddHealthChecks().LogChanges();

if (!string.IsNullOrEmpty(builder.Configuration["OTEL_EXPORTER_OTLP_ENDPOINT"]))
{
    builder.Services.AddOpenTelemetry().WithTracing().WithMetrics().WithLogging().UseOtlpExporter();
}

// The worker serves HTTP only for its probes.
var app = builder.Build();
app.MapHealthChecks("/health");
app.MapHealthChecks("/alive", new() { Predicate = _ => false });

var stopping = app.Lifetime.ApplicationStopping;
try
{
    app.Run();
}
catch (OperationCanceledException) when (stopping.IsCancellationRequested)
{
    // The worker was stopped before it had started.
}
