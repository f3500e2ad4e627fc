using AspireRedis.Coordination;
using Tickets;

// A ticket shop. Run: dotnet run --project samples/Tickets.AppHost, and send the requests in Tickets.http.
var builder = WebApplication.CreateBuilder(args);
builder.Services.AddSingleton<PaymentGateway>();
builder.Services.AddSingleton<TicketPrinter>();
builder.AddRedisCoordination()
    .Record<Booking>(Bookings.DeclareHistory)
    .AddHandler<HoldExpired, BookingSteps>("expire")
    .AddHandler<BookingConfirmed, BookingSteps>("charge")
    .AddHandler<BookingPaid, BookingSteps>("issue", group => group.MaxDeliveries = 3)
    .AddHandler<BookingFailed, BookingSteps>("refund");

var app = builder.Build();
var holdPeriod = app.Configuration.GetValue("HoldPeriod", TimeSpan.FromMinutes(10));

app.MapPost("/bookings", (string[] seats, IIdempotentRequest request) =>
    request.CommitAsync(tx => HoldAsync(tx, request.Id, seats)))
    .RequireIdempotencyKey();

app.MapPost("/bookings/{id:length(32)}/confirm", (string id, IRedisStore store) =>
    store.TransactAsync(tx => ConfirmAsync(tx, id)));

app.MapGet("/bookings/{id:length(32)}", async (string id, IRedisStore store) =>
{
    var booking = await store.GetAsync<Booking>(id);
    return booking is null ? Results.NotFound() : Results.Ok(booking);
});

app.MapGet("/bookings/{id:length(32)}/history", (string id, IRedisStore store) =>
{
    var history = store.ReadHistoryAsync<Booking>(id);
    return history.Select(entry => new
    {
        entry.Version,
        entry.OccurredAt,
        Event = entry.Event.GetType().Name,
    });
});

app.MapHealthChecks("/health");
app.Run();

// Holds all seats or none. The seats, the booking and the timer are committed together.
async Task<IResult> HoldAsync(IRedisTransaction tx, string id, string[] seats)
{
    if (seats.Length is < 1 or > 10 || !seats.All(IsValidSeat))
    {
        return Results.Problem("Choose 1 to 10 seats, such as A1.", statusCode: 400);
    }

    // A request that is repeated after its key has expired has the same id.
    if (await tx.GetAsync<Booking>(id) is { } earlier)
    {
        return Results.Ok(earlier);
    }

    var distinctSeats = seats.Distinct().ToArray();
    var holds = await Task.WhenAll(distinctSeats.Select(tx.GetAsync<Seat>));
    if (holds.Any(hold => hold is not null))
    {
        return Results.Problem("One of the seats is taken.", statusCode: 409);
    }

    foreach (var seat in distinctSeats)
    {
        tx.Set(seat, new Seat(id));
    }

    await tx.AppendAsync<Booking>(id, new SeatsHeld(id, distinctSeats));
    tx.Schedule(new HoldExpired(id), holdPeriod, key: id);

    var booking = await tx.GetAsync<Booking>(id);
    return Results.Created($"/bookings/{id}", booking);
}

static async Task<IResult> ConfirmAsync(IRedisTransaction tx, string id)
{
    if (await tx.TryAppendAsync(id, Status.Held, new BookingConfirmed(id)))
    {
        tx.CancelScheduled<HoldExpired>(id);
    }

    var booking = await tx.GetAsync<Booking>(id);
    if (booking is null || booking.Status == Status.Expired)
    {
        return Results.Problem("The booking has expired or does not exist.", statusCode: 409);
    }

    return Results.Ok(booking);
}

static bool IsValidSeat(string? seat) => seat is { Length: > 0 and <= 8 };
