using AspireRedis.Coordination;
using AspireRedis.Testing;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Mvc.Testing;
using Microsoft.AspNetCore.TestHost;
using Microsoft.Extensions.DependencyInjection;
using Starter.Api;
using Starter.Worker;
using Xunit;

namespace Starter.Tests;

// Both services run in this process, and share one Redis in memory.
public sealed class WorkerTests
{
    private readonly InMemoryRedis _redis = new(new TestClock()) { DeliverEventsTwice = true };

    [Fact]
    public async Task Worker_counts_the_hold_that_the_API_has_published()
    {
        await using var api = new WebApplicationFactory<Seat>().WithWebHostBuilder(UseSharedRedis);
        await using var worker = new WebApplicationFactory<SeatDemand>().WithWebHostBuilder(UseSharedRedis);
        var workerStore = worker.Services.GetRequiredService<IRedisStore>();
        using var http = api.CreateClient();

        using var response = await http.PostAsync("/seats/A1/hold?buyer=ann", content: null);
        await _redis.WaitUntilIdleAsync();

        Assert.Equal(new SeatDemand(Holds: 1), await workerStore.GetAsync<SeatDemand>("A1"));
    }

    private void UseSharedRedis(IWebHostBuilder host) => host.ConfigureTestServices(services => services.UseInMemoryRedis(_redis));
}
