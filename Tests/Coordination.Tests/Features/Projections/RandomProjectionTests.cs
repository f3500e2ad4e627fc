using AspireRedis.Coordination.Tests.Features.Projections.Support;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using AspireRedis.Topology;

namespace AspireRedis.Coordination.Tests.Features.Projections;

/// <summary>Runs a <see cref="DeskSimulation"/>. The variable PROJECTION_SEED selects another order of its faults.</summary>
[Trait("Speed", "Long")]
public sealed class RandomProjectionTests(ITestOutputHelper output)
{
    private static int Seed => int.TryParse(Environment.GetEnvironmentVariable("PROJECTION_SEED"), out var seed) ? seed : 1;

    [Fact]
    public async Task Rows_equal_a_replay_after_random_faults_with_Sentinel()
    {
        await using var redis = await LocalRedis.StartAsync(RedisTopology.Create(new RedisTopologyOptions()));

        await RunAsync(redis, ProjectionDefect.None, FailOverAsync);

        async Task FailOverAsync(Random _)
        {
            var primary = await redis.CurrentPrimaryAsync();
            redis[primary].Kill();
            await redis.WaitForPrimaryOtherThanAsync(primary);
        }
    }

    [Fact]
    public async Task Rows_equal_a_replay_after_random_faults_on_a_cluster()
    {
        await using var cluster = await LocalCluster.StartAsync(RedisClusterTopology.Create(ClusterFixture.QuickOptions));

        await RunAsync(cluster, ProjectionDefect.None, FailOverAsync);

        async Task FailOverAsync(Random random)
        {
            var slot = random.Next(16_384);
            var primary = await cluster.PrimaryOfAsync(slot);
            cluster[primary].Kill();
            await cluster.WaitForPrimaryOtherThanAsync(slot, primary);
        }
    }

    [Theory]
    [InlineData(ProjectionDefect.UncheckedPosition)]
    [InlineData(ProjectionDefect.UncheckedBuild)]
    public async Task Simulation_finds_wrong_rows_if_a_check_is_missing(ProjectionDefect defect)
    {
        await using var servers = await OwnServers.StartAsync();

        var failure = await Assert.ThrowsAsync<WrongRowsException>(() => RunAsync(servers.Redis, defect, _ => Task.CompletedTask));

        output.WriteLine(failure.InnerException!.Message);
    }

    private async Task RunAsync(LocalDeployment servers, ProjectionDefect defect, Func<Random, Task> failOverAsync)
    {
        await using var simulation = new DeskSimulation(servers, new Random(Seed), defect, output);
        await simulation.RunAsync(rounds: 2, failOverAsync);
    }
}
