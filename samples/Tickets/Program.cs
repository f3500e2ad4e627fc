using AspireRedis.Coordination;
using Tickets;

// A ticket shop. Run: dotnet run --project samples/Tickets.AppHost, and send the requests in Tickets.http.
var builder = WebApplication.CreateBuilder(args);
builder.Services.AddSingleton<PaymentGateway>().AddSingleton<TicketPrinter>();
builder.AddRedisCoordination()
    .Record<Booking>(Bookings.DeclareHistory)
    .AddHandler<HoldExpired, BookingSteps>("expire")
    .AddHandler<BookingConfirmed, BookingSteps>("charge")
    .AddHandler<BookingPaid, BookingSteps>("issue", group => group.MaxDeliveries = 3)
    .AddHandler<BookingFailed, BookingSteps>("refund");
var app = builder.Build();

// Holds all seats or none. The seats, the booking and the timer are committed together.
app.MapPost("/bookings", (string[] seats, IIdempotentRequest request) => request.CommitAsync(async tx =>
{
    if (seats.Length is < 1 or > 10 || seats.Any(seat => seat is not { Length: > 0 and <= 8 }))
    {
        return Results.Problem("Choose 1 to 10 seats, such as A1.", statusCode: 400);
    }
    var held = new SeatsHeld(request.Id, [.. seats.Distinct()]);
    if ((await Task.WhenAll(held.Seats.Select(tx.GetAsync<Seat>))).Any(seat => seat is not null))
    {
        return Results.Problem("One of the seats is taken.", statusCode: 409);
    }
    Array.ForEach(held.Seats, seat => tx.Set(seat, new Seat(held.Id)));
    await tx.AppendAsync<Booking>(held.Id, held);
    tx.Schedule(new HoldExpired(held.Id), app.Configuration.GetValue("HoldPeriod", TimeSpan.FromMinutes(10)), key: held.Id);
    return Results.Created($"/bookings/{held.Id}", await tx.GetAsync<Booking>(held.Id));
})).RequireIdempotencyKey();

app.MapPost("/bookings/{id:length(32)}/confirm", (string id, IRedisStore store) => store.TransactAsync(async tx =>
{
    if (await tx.MoveAsync(id, Status.Held, new BookingConfirmed(id)))
    {
        tx.CancelScheduled<HoldExpired>(id);
    }
    return await tx.GetAsync<Booking>(id) is { Status: not Status.Expired } booking ? Results.Ok(booking)
        : Results.Problem("The booking has expired or does not exist.", statusCode: 409);
}));

app.MapGet("/bookings/{id:length(32)}", async (string id, IRedisStore store)
    => await store.GetAsync<Booking>(id) is { } booking ? Results.Ok(booking) : Results.NotFound());
app.MapGet("/bookings/{id:length(32)}/history", (string id, IRedisStore store)
    => store.ReadHistoryAsync<Booking>(id).Select(entry => new { entry.Version, entry.OccurredAt, Event = entry.Event.GetType().Name }));
app.MapHealthChecks("/health");
app.Run();
