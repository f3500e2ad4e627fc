using AspireRedis.Testing;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Migrations;

public sealed class MemoryReleaseTests() : ReleaseCases(seeds: 16)
{
    protected override Task<Action<HostApplicationBuilder>> CreateDeploymentAsync()
    {
        // A second run of each transaction would never use the cached catalog.
        var redis = new InMemoryRedis(new TestClock()) { RunTransactionsTwice = false };
        return Task.FromResult<Action<HostApplicationBuilder>>(builder => builder.Services.UseInMemoryRedis(redis));
    }
}
