using System.Net;
using System.Net.ServerSentEvents;
using System.Runtime.CompilerServices;
using System.Threading.Channels;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.RateLimiting;
using Microsoft.AspNetCore.SignalR;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Testing.Tests;

/// <summary>Runs the code of docs/guides/channels.md.</summary>
public sealed class LiveViewGuideTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    [Trait("Speed", "Fast")]
    public async Task Browser_gets_each_price_until_the_service_stops(bool isLimited)
    {
        await using var app = await StartAsync(isLimited);
        using var http = new HttpClient { BaseAddress = new Uri(app.Urls.Single()) };
        await using var body = await http.GetStreamAsync("/auctions/7/price");
        await using var events = SseParser.Create(body).EnumerateAsync().GetAsyncEnumerator();
        Assert.Equal("""{"amount":0}""", await NextAsync());

        using var bid = await http.PostAsync("/auctions/7/bids?amount=12", content: null);

        Assert.Equal("""{"amount":12}""", await NextAsync());
        await app.StopAsync();
        Assert.Null(await NextAsync());

        async Task<string?> NextAsync()
            => await events.MoveNextAsync().AsTask().WaitAsync(Eventually.DefaultBound) ? events.Current.Data : null;
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Stream_above_the_limit_is_refused_until_another_one_has_ended()
    {
        await using var app = await StartAsync(isLimited: true);
        using var handler = new SocketsHttpHandler { MaxResponseDrainSize = 0 };
        using var http = new HttpClient(handler) { BaseAddress = new Uri(app.Urls.Single()) };

        await using (await http.GetStreamAsync("/auctions/7/price"))
        {
            Assert.Equal(HttpStatusCode.ServiceUnavailable, await OpenAsync());
        }

        await Eventually.TrueAsync(async () => await OpenAsync() == HttpStatusCode.OK, "the stream is accepted");
        await app.StopAsync();

        async Task<HttpStatusCode> OpenAsync()
        {
            using var response = await http.GetAsync("/auctions/8/price", HttpCompletionOption.ResponseHeadersRead);
            return response.StatusCode;
        }
    }

    [Fact]
    public async Task Idle_stream_gets_heartbeats_and_can_end_between_them()
    {
        var prices = Channel.CreateUnbounded<Price>();
        await using var events = Heartbeats.Add(prices.Reader.ReadAllAsync(), TimeSpan.FromMilliseconds(10)).GetAsyncEnumerator();

        Assert.True(await events.MoveNextAsync());
        Assert.Equal("heartbeat", events.Current.EventType);

        await prices.Writer.WriteAsync(new Price(1));
        await Eventually.TrueAsync(async () => await events.MoveNextAsync() && events.Current.Data == new Price(1), "the price follows");
        Assert.True(await events.MoveNextAsync());
        Assert.Equal("heartbeat", events.Current.EventType);
    }

    private static async Task<WebApplication> StartAsync(bool isLimited)
    {
        var builder = TestHost.CreateWebBuilder();
        builder.Configuration["MaxStreams"] = "1";

        #region live-view
        builder.AddRedisCoordination().AddLiveView<AuctionChanged, Price>(
            changed => changed.AuctionId,
            async (services, id, token) =>
            {
                var store = services.GetRequiredService<IRedisStore>();
                return await store.GetAsync<Price>(id, token) ?? new Price(0);
            });
        #endregion

        #region live-limit
        builder.Services.AddRateLimiter(limits => limits.AddConcurrencyLimiter(
            "streams", streams => streams.PermitLimit = builder.Configuration.GetValue("MaxStreams", 5000)));
        #endregion

        builder.Services.UseInMemoryRedis(new InMemoryRedis(new TestClock()));
        var app = builder.Build();

        #region live-commit
        app.MapPost("/auctions/{id:maxlength(64)}/bids", (string id, decimal amount, IRedisStore store) =>
            store.TransactAsync(async tx =>
            {
                var price = await tx.GetAsync<Price>(id);
                if (amount <= price?.Amount)
                {
                    return Results.Conflict();
                }

                tx.Set(id, new Price(amount));
                tx.Broadcast(new AuctionChanged(id));
                return Results.Ok();
            }));
        #endregion

        if (isLimited)
        {
            #region live-production
            app.UseRateLimiter();
            app.MapGet("/auctions/{id:maxlength(64)}/price", (string id, ILiveView<Price> prices, CancellationToken token)
                    => TypedResults.ServerSentEvents(Heartbeats.Add(prices.WatchAsync(id, token), TimeSpan.FromSeconds(15), token)))
                .RequireRateLimiting("streams")
                .DisableRequestTimeout();
            #endregion
        }
        else
        {
            #region live-endpoint
            app.MapGet("/auctions/{id:maxlength(64)}/price", (string id, ILiveView<Price> prices, CancellationToken token)
                => TypedResults.ServerSentEvents(prices.WatchAsync(id, token)));
            #endregion
        }

        await app.StartAsync();
        return app;
    }

    #region live-types
    [RedisName("price")]
    internal sealed record Price(decimal Amount);

    [RedisName("auction-changed")]
    internal sealed record AuctionChanged(string AuctionId);
    #endregion

    #region live-heartbeats
    internal static class Heartbeats
    {
        public static async IAsyncEnumerable<SseItem<T?>> Add<T>(
            IAsyncEnumerable<T> values, TimeSpan interval, [EnumeratorCancellation] CancellationToken token = default)
        {
            using var ending = CancellationTokenSource.CreateLinkedTokenSource(token);
            await using var reader = values.GetAsyncEnumerator(ending.Token);
            var next = reader.MoveNextAsync().AsTask();
            try
            {
                while (true)
                {
                    await EndOf(next.WaitAsync(interval, CancellationToken.None));
                    if (!next.IsCompleted)
                    {
                        yield return new SseItem<T?>(default, "heartbeat");
                        continue;
                    }

                    if (!await next)
                    {
                        yield break;
                    }

                    yield return new SseItem<T?>(reader.Current);
                    next = reader.MoveNextAsync().AsTask();
                }
            }
            finally
            {
                // The reader must not be disposed while it still waits for a value.
                await ending.CancelAsync();
                await EndOf(next);
            }

            static ConfiguredTaskAwaitable EndOf(Task task) => task.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }
    #endregion

    internal sealed class AuctionHub(ILiveView<Price> prices) : Hub
    {
        #region live-hub
        public IAsyncEnumerable<Price> WatchPrice(string id, CancellationToken token) => prices.WatchAsync(id, token);
        #endregion
    }
}
