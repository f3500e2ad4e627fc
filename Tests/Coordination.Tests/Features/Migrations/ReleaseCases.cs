using AspireRedis.Coordination.Tests.Support.Releases;
using Microsoft.Extensions.Hosting;
using Xunit.Sdk;

namespace AspireRedis.Coordination.Tests.Features.Migrations;

/// <summary>Tests generated releases with overlaps, rollbacks, crashes and bad records.</summary>
public abstract class ReleaseCases(int seeds)
{
    [Fact]
    public async Task Indexes_and_folds_agree_with_the_data_through_generated_releases()
    {
        var simulations = await SimulateAsync(seeds, MigrationFault.None);

        Assert.Contains(simulations, simulation => simulation.RefusedWrites > 0);
        Assert.Contains(simulations, simulation => simulation.Repairs > 0);
    }

    [Theory]
    [InlineData(MigrationFault.UncheckedCatalog)]
    [InlineData(MigrationFault.IgnoredCrash)]
    public Task Generated_releases_reveal_a_planted_fault(MigrationFault fault)
        => Assert.ThrowsAsync<XunitException>(() => SimulateAsync(count: 100, fault));

    /// <summary>Returns the function that connects hosts to an empty deployment.</summary>
    protected abstract Task<Action<HostApplicationBuilder>> CreateDeploymentAsync();

    private async Task<List<ReleaseSimulation>> SimulateAsync(int count, MigrationFault fault)
    {
        List<ReleaseSimulation> simulations = [];
        for (var seed = 0; seed < count; seed++)
        {
            await using var simulation = new ReleaseSimulation(seed, await CreateDeploymentAsync(), fault);
            await simulation.RunAsync();
            simulations.Add(simulation);
        }

        return simulations;
    }
}
