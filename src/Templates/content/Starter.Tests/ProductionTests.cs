using System.Net;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Mvc.Testing;
using Starter.Api;
using Xunit;

namespace Starter.Tests;

public sealed class ProductionTests
{
    private const string Key = "a-key-with-at-least-32-characters";
    private const string UnreachableRedis = "127.0.0.1:1";

    [Theory]
    [InlineData(Key, Key, HttpStatusCode.OK)]
    [InlineData(Key, "wrong", HttpStatusCode.Unauthorized)]
    [InlineData("short", "short", HttpStatusCode.Unauthorized)]
    public async Task Page_for_operators_needs_the_key(string configured, string sent, HttpStatusCode expected)
    {
        // The page for operators does not support UseInMemoryRedis. It responds even if Redis is down, so this test needs no server.
        await using var app = new WebApplicationFactory<Seat>().WithWebHostBuilder(host => host
            .UseEnvironment("Production")
            .UseSetting("OperatorKey", configured)
            .UseSetting("ConnectionStrings:redis", UnreachableRedis));
        using var http = app.CreateClient();
        http.DefaultRequestHeaders.Authorization = new("Bearer", sent);

        using var response = await http.GetAsync("/operations/api/overview");

        Assert.Equal(expected, response.StatusCode);
    }

    [Fact]
    public async Task Service_without_Redis_stays_alive_and_answers_503()
    {
        await using var app = new WebApplicationFactory<Seat>().WithWebHostBuilder(host => host
            .UseEnvironment("Production")
            .UseSetting("ConnectionStrings:redis", UnreachableRedis));
        using var http = app.CreateClient();

        using var hold = await http.PostAsync("/seats/A1/hold?buyer=ann", content: null);
        using var health = await http.GetAsync("/health");
        using var alive = await http.GetAsync("/alive");

        Assert.Equal(HttpStatusCode.ServiceUnavailable, hold.StatusCode);
        Assert.NotNull(hold.Headers.RetryAfter);
        Assert.Equal(HttpStatusCode.ServiceUnavailable, health.StatusCode);
        Assert.Equal(HttpStatusCode.OK, alive.StatusCode);
    }
}
