using AspireRedis.Harness;
using Microsoft.AspNetCore.Mvc.Testing;
using Microsoft.AspNetCore.TestHost;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using MovedApp;

namespace AspireRedis.Testing.Tests;

/// <summary>Tests the sample of docs/guides/move-an-application.md with SQLite, and without Redis.</summary>
public sealed class MovedAppTests
{
    [Fact]
    public async Task Existing_handlers_take_effect_once_and_the_job_cancels_each_order_once()
    {
        using var directory = new TemporaryDirectory();
        await using var factory = new WebApplicationFactory<ShopDb>();
        await using var app = factory.WithWebHostBuilder(host => host
            .UseSetting("ConnectionStrings:shop", $"Data Source={Path.Combine(directory.Path, "shop.db")};Pooling=false")
            .ConfigureTestServices(services => services
                .UseInMemoryRedis()
                .AddLogging(logging => logging.ClearProviders())
                .AddSingleton<TimeProvider>(new TestClock())));
        using var http = app.CreateClient();
        var redis = app.Services.GetRequiredService<InMemoryRedis>();
        redis.DeliverEventsTwice = true;

        var responses = await Task.WhenAll(Enumerable.Range(0, 8).Select(_ => http.PostAsync("/orders?quantity=2", content: null)));
        await redis.AdvanceAsync(TimeSpan.FromMinutes(20));

        Assert.All(responses, response => response.EnsureSuccessStatusCode());
        Assert.Equal("84", await http.GetStringAsync("/stock"));
        Assert.Equal(Enumerable.Range(1, 8), redis.Published<OrderCancelled>().Select(cancelled => cancelled.OrderId).Order());
        Assert.Empty(redis.DeadLetters());
    }
}
