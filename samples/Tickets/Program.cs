using AspireRedis.Coordination;
using Tickets;

// A ticket shop. Run: dotnet run --project samples/Tickets.AppHost, and send the requests in Tickets.http.
var builder = WebApplication.CreateBuilder(args);
builder.Services.AddSingleton<PaymentGateway>();
builder.Services.AddSingleton<TicketPrinter>();

var holdPeriod = builder.Configuration.GetSetting("HoldPeriod", TimeSpan.FromMinutes(10));
#region saga
var redis = builder.AddRedisCoordination().Configure(options => options.ApplicationName = "Tickets");
redis.AddSaga<Booking>(booking => booking
    .Step<HoldSeats>("seats")
    .WaitFor<BookingConfirmed>("confirmation", holdPeriod)
    .Step<Charge>("payment")
    .Step<IssueTickets>("tickets", step => step.IsPivot = true));
#endregion

var app = builder.Build();

// The start of the saga and the response are committed together.
app.MapPost("/bookings", (string[] seats, IIdempotentRequest request) =>
    request.CommitAsync(tx => Task.FromResult(Book(tx, request.Id, seats))))
    .RequireIdempotencyKey();

app.MapPost("/bookings/{id:length(32)}/confirm", (string id, IRedisStore store) =>
    store.WriteAsync(tx => tx.Signal<Booking>(id, new BookingConfirmed())));

app.MapPost("/bookings/{id:length(32)}/cancel", (string id, IRedisStore store) =>
    store.WriteAsync(tx => tx.Cancel<Booking>(id, "The buyer has cancelled.")));

app.MapGet("/bookings/{id:length(32)}", async (string id, ISagas sagas) =>
{
    var booking = await sagas.GetAsync<Booking>(id);
    if (booking is null)
    {
        return Results.NotFound();
    }

    return Results.Ok(new { id, booking.State.Seats, booking.Status, booking.Step, booking.Cancellation });
});

app.MapHealthChecks("/health");
if (app.Environment.IsDevelopment())
{
    app.MapOperatorPage(configure: page => page.Records.Add("booking"));
}

app.Run();

static IResult Book(IRedisTransaction tx, string id, string[] seats)
{
    if (seats.Length is < 1 or > 10 || !seats.All(IsValidSeat))
    {
        return Results.Problem("Choose 1 to 10 seats, such as A1.", statusCode: 400);
    }

    tx.Start(id, new Booking([.. seats.Distinct()]));
    return Results.Accepted($"/bookings/{id}", new { id });
}

static bool IsValidSeat(string? seat) => seat is { Length: > 0 and <= 8 };
