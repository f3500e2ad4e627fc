using System.Collections.Concurrent;
using System.Net;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.AspNetCore.Mvc.Testing;
using Microsoft.AspNetCore.TestHost;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Tickets;

namespace AspireRedis.Testing.Tests;

/// <summary>Tests the rules of the ticket sample without Redis.</summary>
[Trait("Speed", "Fast")]
public sealed class TicketTests : IAsyncLifetime
{
    private readonly Gateway _gateway = new();
    private readonly WebApplicationFactory<Program> _app;
    private readonly HttpClient _http;
    private readonly InMemoryRedis _redis;

    public TicketTests()
    {
        #region Start
        _app = new WebApplicationFactory<Program>().WithWebHostBuilder(host => host.ConfigureTestServices(services => services
            .UseInMemoryRedis()
            .AddLogging(logging => logging.ClearProviders())
            .AddSingleton<TimeProvider>(new TestClock())
            .AddSingleton<PaymentGateway>(_gateway)));
        _http = _app.CreateClient();
        _redis = _app.Services.GetRequiredService<InMemoryRedis>();
        #endregion
    }

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public async ValueTask DisposeAsync() => await _app.DisposeAsync();

    [Fact]
    public async Task Seat_hold_expires_after_ten_minutes_and_frees_its_seats()
    {
        #region Expiry
        var booking = await HoldAsync("A1");
        await _redis.AdvanceAsync(TimeSpan.FromMinutes(9));
        Assert.Equal(SagaStatus.Waiting, await StatusAsync(booking));

        await _redis.AdvanceAsync(TimeSpan.FromMinutes(2));

        Assert.Equal(SagaStatus.Undone, await StatusAsync(booking));
        #endregion
        await ConfirmAsync(booking);
        await HoldAsync("A1");
        Assert.Empty(_gateway.Calls);
    }

    [Fact]
    public async Task One_of_many_buyers_gets_a_seat_and_the_others_hold_nothing()
    {
        var answers = await Task.WhenAll(Enumerable.Range(1, 10).Select(n => PostAsync($"buyer-{n}", $"B{n}", "B0")));
        await _redis.WaitUntilIdleAsync();

        var bookings = await Task.WhenAll(answers.Select(answer => _http.GetFromJsonAsync<View>(answer.Headers.Location)));
        var winner = Assert.Single(bookings, booking => booking!.Status != SagaStatus.Undone);
        await HoldAsync([.. Enumerable.Range(1, 10).Select(n => $"B{n}").Except(winner!.Seats)]);
        Assert.Equal(HttpStatusCode.BadRequest, (await PostAsync("no seat")).StatusCode);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Confirmed_booking_is_charged_once_issued_and_never_expires(bool isEverythingRepeated)
    {
        _redis.DeliverEventsTwice = _redis.RunTransactionsTwice = isEverythingRepeated;
        var booking = await HoldAsync("A1");

        await ConfirmAsync(booking);
        await ConfirmAsync(booking);
        await _redis.AdvanceAsync(TimeSpan.FromHours(1));

        Assert.Equal(SagaStatus.Completed, await StatusAsync(booking));
        Assert.Equal(["charge"], _gateway.Calls);
    }

    [Fact]
    public async Task Booking_is_refunded_and_its_seat_freed_if_the_printer_jams()
    {
        var booking = await HoldAsync("A13");

        await ConfirmAsync(booking);
        await _redis.AdvanceAsync(TimeSpan.FromMinutes(1));

        Assert.Equal(SagaStatus.Undone, await StatusAsync(booking));
        Assert.Equal(["charge", "refund"], _gateway.Calls);
        Assert.Empty(_redis.DeadLetters());
        await HoldAsync("A13");
    }

    [Fact]
    public async Task Booking_is_refunded_and_never_charged_again_if_its_charge_keeps_failing()
    {
        _gateway.LosesReplies = true;
        _redis.DeliverEventsTwice = true;
        var booking = await HoldAsync("A1");

        await ConfirmAsync(booking);
        await _redis.AdvanceAsync(TimeSpan.FromHours(3));

        Assert.Equal(SagaStatus.Undone, await StatusAsync(booking));
        Assert.Equal([.. Enumerable.Repeat("charge", 10), "refund"], _gateway.Calls);
    }

    [Fact]
    public async Task Repeated_request_gets_the_booking_whose_reply_was_lost()
    {
        _redis.LoseNextReply<Booking>();
        Assert.Equal(HttpStatusCode.InternalServerError, (await PostAsync("key", "A1")).StatusCode);
        await _redis.WaitUntilIdleAsync();

        var repeated = await PostAsync("key", "A1");

        Assert.Equal(SagaStatus.Waiting, await StatusAsync(repeated.Headers.Location!));
    }

    private Task<HttpResponseMessage> PostAsync(string key, params string[] seats) => _http.SendAsync(
        new(HttpMethod.Post, "/bookings") { Content = JsonContent.Create(seats), Headers = { { "Idempotency-Key", IdempotencyKey.Of(key) } } });

    private async Task<Uri> HoldAsync(params string[] seats)
    {
        var booking = (await PostAsync($"{Guid.NewGuid()}", seats)).Headers.Location!;
        await _redis.WaitUntilIdleAsync();
        Assert.Equal(SagaStatus.Waiting, await StatusAsync(booking));
        return booking;
    }

    private async Task ConfirmAsync(Uri booking) => (await _http.PostAsync($"{booking}/confirm", null)).EnsureSuccessStatusCode();

    private async Task<SagaStatus> StatusAsync(Uri booking) => (await _http.GetFromJsonAsync<View>(booking))!.Status;

    private sealed record View(string[] Seats, SagaStatus Status);

    private sealed class Gateway() : PaymentGateway(NullLogger<PaymentGateway>.Instance)
    {
        public ConcurrentQueue<string> Calls { get; } = [];

        public bool LosesReplies { get; set; }

        public override Task<string> ChargeAsync(Booking booking, string key, CancellationToken token)
        {
            Calls.Enqueue("charge");
            return LosesReplies ? throw new HttpRequestException("The reply was lost.") : Task.FromResult(key);
        }

        public override Task RefundAsync(string key, CancellationToken token)
        {
            Calls.Enqueue("refund");
            return Task.CompletedTask;
        }
    }
}
