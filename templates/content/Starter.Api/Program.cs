using AspireRedis.Coordination;
using OpenTelemetry;
using OpenTelemetry.Trace;

var builder = WebApplication.CreateBuilder(args);
builder.AddRedisCoordination()
    .AddHandler<HoldExpired, FreeSeat>("expiry");

// Sends traces, metrics and logs to the Aspire dashboard.
builder.Services.AddOpenTelemetry()
    .WithTracing(tracing => tracing.AddAspNetCoreInstrumentation())
    .WithMetrics()
    .WithLogging()
    .UseOtlpExporter();

var app = builder.Build();
app.MapHealthChecks("/health");
if (app.Environment.IsDevelopment())
{
    // In other environments, the page needs an authorization policy.
    app.MapOperatorPage();
}

// Exactly one buyer gets a seat, however many instances run. The record and the timer are committed together.
app.MapPost("/seats/{id}/hold", (string id, string buyer, IRedisStore store) =>
    store.TransactAsync(async tx =>
    {
        if (await tx.GetAsync<Seat>(id) is not null)
        {
            return Results.Conflict();
        }

        tx.Set(id, new Seat(buyer));
        tx.Schedule(new HoldExpired(id), TimeSpan.FromMinutes(5), key: id);
        return Results.Ok();
    }));

app.Run();

internal sealed record Seat(string Holder);

internal sealed record HoldExpired(string Id);

// The handler is one transaction, which also marks the event as handled. It takes effect once, even after a crash.
internal sealed class FreeSeat : ITransactionalHandler<HoldExpired>
{
    public Task HandleAsync(HoldExpired message, IRedisTransaction tx, EventContext context)
    {
        tx.Delete<Seat>(message.Id);
        return Task.CompletedTask;
    }
}
