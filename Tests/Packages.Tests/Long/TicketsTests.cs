using Aspire.Hosting.Testing;
using AspireRedis.Harness;

namespace AspireRedis.Packages.Tests.Long;

/// <summary>Tests the ticket sample, both standalone and with its AppHost.</summary>
public sealed class TicketsTests(RedisFixture redis) : TicketsTestBase(redis), IClassFixture<RedisFixture>
{
    [Fact]
    public async Task AppHost_starts_the_sample_on_Sentinels()
    {
        using var bound = new CancellationTokenSource(TimeSpan.FromMinutes(4));
        var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.Tickets_AppHost>(["--Redis:Mode=executable"], bound.Token);
        await using var app = await builder.BuildAsync(bound.Token);
        await app.StartAsync(bound.Token);
        await app.ResourceNotifications.WaitForResourceHealthyAsync("tickets", bound.Token);
        using var http = app.CreateHttpClient("tickets");
        await Eventually.TrueAsync(async () => (await http.GetAsync("/health")).IsSuccessStatusCode, "the API is healthy", cancellationToken: bound.Token);

        await AssertBookingAsync(http);
    }
}
