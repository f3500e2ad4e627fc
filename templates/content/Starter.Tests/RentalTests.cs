using System.Net;
using AspireRedis.Testing;
using Microsoft.AspNetCore.Mvc.Testing;
using Microsoft.AspNetCore.TestHost;
using Microsoft.Extensions.DependencyInjection;
using Xunit;

namespace Starter.Tests;

// These tests need no Redis. The service runs in memory, and its clock moves only when the test advances it.
public sealed class RentalTests : IAsyncLifetime
{
    private readonly WebApplicationFactory<Rental> _app;
    private readonly HttpClient _http;
    private readonly InMemoryRedis _redis;

    // The factory finds the service by any of its public types.
    public RentalTests()
    {
        _app = new WebApplicationFactory<Rental>().WithWebHostBuilder(host => host.ConfigureTestServices(services => services
            .UseInMemoryRedis()
            .AddSingleton<TimeProvider>(new TestClock())));
        _http = _app.CreateClient();
        _redis = _app.Services.GetRequiredService<InMemoryRedis>();
    }

    public Task InitializeAsync() => Task.CompletedTask;

    public async Task DisposeAsync() => await _app.DisposeAsync();

    [Fact]
    public async Task Rental_is_started_once_and_approved_once()
    {
        Assert.Equal(HttpStatusCode.NotFound, await PostAsync("/rentals/1/approve?by=eve"));
        Assert.Equal(HttpStatusCode.Accepted, await PostAsync("/rentals/1?customer=ann"));
        Assert.Equal(HttpStatusCode.Conflict, await PostAsync("/rentals/1?customer=bob"));
        Assert.Equal(HttpStatusCode.Accepted, await PostAsync("/rentals/1/approve?by=max"));
        Assert.Equal(HttpStatusCode.Conflict, await PostAsync("/rentals/1/approve?by=eve"));

        Assert.Contains("""{"customer":"ann","approver":"max"}""", await _http.GetStringAsync("/rentals/1"));
    }

    [Fact]
    public async Task Rental_without_an_approval_is_undone_after_two_days()
    {
        await PostAsync("/rentals/1?customer=ann");

        await _redis.AdvanceAsync(TimeSpan.FromHours(49));

        Assert.Contains("\"status\":\"Undone\"", await _http.GetStringAsync("/rentals/1"));
        Assert.Equal(HttpStatusCode.Conflict, await PostAsync("/rentals/1/approve?by=max"));
    }

    private async Task<HttpStatusCode> PostAsync(string path)
    {
        using var response = await _http.PostAsync(path, content: null);
        await _redis.WaitUntilIdleAsync();
        return response.StatusCode;
    }
}
