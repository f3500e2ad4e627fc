using AspireRedis.Coordination;
using OpenTelemetry;
using OpenTelemetry.Trace;

var builder = WebApplication.CreateBuilder(args);
builder.AddRedisCoordination()
    .AddHandler<HoldExpired, FreeSeat>("expiry")
    .AddProcess<Rental>(process => process
        .Step<ChargeDeposit>("deposit")
        .WaitFor<RentalApproved>("approval", TimeSpan.FromDays(2), (rental, approved) => rental with { Approver = approved.By }));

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
    app.MapOperatorPage(configure: page => page.Records.UnionWith(["seat", "rental"]));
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

// A rental is a process. The page for operators shows its timeline, and can cancel it.
app.MapPost("/rentals/{id}", (string id, string customer, IRedisStore store) =>
    store.TransactAsync(async tx =>
    {
        var isStarted = await tx.TryStartAsync(id, new Rental(customer));
        return isStarted ? Accepted(id) : Results.Problem("A rental with this id exists.", statusCode: 409);
    }));

app.MapPost("/rentals/{id}/approve", (string id, string by, IRedisStore store) =>
    store.TransactAsync(async tx =>
    {
        if (await tx.GetProcessAsync<Rental>(id) is not { } rental)
        {
            return Results.NotFound();
        }

        if (rental.HasEnded || rental.UndoReason is not null)
        {
            return Results.Problem("The rental no longer waits for an approval.", statusCode: 409);
        }

        tx.Signal<Rental>(id, new RentalApproved(by));
        return Accepted(id);
    }));

app.MapGet("/rentals/{id}", async (string id, IProcesses processes) =>
{
    // The error and the timeline of a process contain the messages of exceptions, which are only for operators.
    var rental = await processes.GetAsync<Rental>(id);
    return rental is null ? Results.NotFound() : Results.Ok(new { rental.Status, rental.Step, rental.State });
});

app.Run();

// The process continues in the background. The client reads its outcome from this address.
static IResult Accepted(string id) => Results.Accepted($"/rentals/{Uri.EscapeDataString(id)}");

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
