using System.Net;
using AspireRedis.Testing;
using Microsoft.AspNetCore.Mvc.Testing;
using Microsoft.AspNetCore.TestHost;
using Microsoft.Extensions.DependencyInjection;
using Starter.Api;
using Xunit;

namespace Starter.Tests;

// This test needs no Redis. The service runs in memory, and its clock moves only when the test advances it.
public sealed class HoldTests : IAsyncLifetime
{
    private readonly WebApplicationFactory<Seat> _app;
    private readonly HttpClient _http;
    private readonly InMemoryRedis _redis;

    // The factory finds the service by any of its public types.
    public HoldTests()
    {
        _app = new WebApplicationFactory<Seat>().WithWebHostBuilder(host => host.ConfigureTestServices(services => services
            .UseInMemoryRedis()
            .AddSingleton<TimeProvider>(new TestClock())));
        _http = _app.CreateClient();
        _redis = _app.Services.GetRequiredService<InMemoryRedis>();
    }

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public async ValueTask DisposeAsync() => await _app.DisposeAsync();

    [Fact]
    public async Task Seat_is_free_again_after_five_minutes()
    {
        Assert.Equal(HttpStatusCode.OK, await PostAsync("/seats/A1/hold?buyer=ann"));

        await _redis.AdvanceAsync(TimeSpan.FromMinutes(4));
        Assert.Equal(HttpStatusCode.Conflict, await PostAsync("/seats/A1/hold?buyer=bob"));

        await _redis.AdvanceAsync(TimeSpan.FromMinutes(2));
        Assert.Equal(HttpStatusCode.OK, await PostAsync("/seats/A1/hold?buyer=bob"));
    }

    private async Task<HttpStatusCode> PostAsync(string path)
    {
        using var response = await _http.PostAsync(path, content: null);
        await _redis.WaitUntilIdleAsync();
        return response.StatusCode;
    }
}
