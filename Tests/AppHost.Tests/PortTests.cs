using System.Globalization;
using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.Topology;
using PortAllocator = AspireRedis.Topology.PortAllocator;

namespace AspireRedis.AppHost.Tests;

/// <summary>Tests that services and Redis nodes do not get the same port.</summary>
public sealed class PortTests
{
    // Both allocators choose ports at random. If their ranges overlap, a sample of this size almost certainly fails the test.
    private const int SampleSize = 40;

    [Fact]
    public async Task Ports_chosen_by_Aspire_do_not_overlap_with_the_ports_of_Redis_nodes()
    {
        var aspirePorts = await PortsChosenByAspireAsync(OwnModel.Create(RedisMode.Executable));

        var highestNodePort = Enumerable.Range(0, SampleSize).Max(_ => PortAllocator.Next());
        Assert.All(aspirePorts, port => Assert.InRange(port, highestNodePort + 1, ushort.MaxValue));
    }

    [Fact]
    public async Task Port_range_configured_by_the_user_is_kept()
    {
        var builder = OwnModel.Create(RedisMode.Executable);
        builder.Configuration["ASPIRE_PROXYLESS_ENDPOINT_PORT_RANGE"] = "2000-2999";

        Assert.All(await PortsChosenByAspireAsync(builder), port => Assert.InRange(port, 2000, 2999));
    }

    [Theory]
    [InlineData(2)]
    [InlineData(3)]
    public void Node_gets_its_previous_port_back_even_if_it_was_first_assigned_to_another_node(int replicas)
    {
        using var directory = new TemporaryDirectory();
        var redis = OwnModel.Create(RedisMode.Executable).AddRedisSentinel("data").WithReplicas(replicas);
        // The earlier run had two replicas. It used the ports that the nodes have now, but in reverse order.
        var reversed = new Stack<int>(Ports().Values);
        var earlier = new RedisTopology(new RedisTopologyOptions { Replicas = 2 }, (_, _) => new("127.0.0.1", reversed.Pop()));
        earlier.WriteConfiguration(Path.Combine(directory.Path, ".redis", "data"));
        redis.ApplicationBuilder.Configuration["Aspire:Store:Path"] = directory.Path;

        redis.WithDataVolume();

        Assert.All(earlier.Nodes, node => Assert.Equal(node.Port, Ports()[node.Name]));
        Assert.Distinct(Ports().Values);

        Dictionary<string, int> Ports()
            => redis.Resource.Nodes.ToDictionary(n => n.NodeName, n => n.Annotations.OfType<EndpointAnnotation>().Single().Port!.Value);
    }

    private static async Task<int[]> PortsChosenByAspireAsync(IDistributedApplicationBuilder builder)
    {
        using var bound = new CancellationTokenSource(StartedAppHost.Bound);
        builder.AddRedlockNodes("locks", 3);
        // This service never listens on the ports that Aspire assigns to it, so it cannot cause port conflicts in other tests.
        var service = builder.AddExecutable("service", "sleep", ".", "600");
        for (var i = 0; i < SampleSize; i++)
        {
            service.WithEndpoint(name: $"port{i}", env: $"CHOSEN_PORT_{i}");
        }
        await using var app = builder.Build();
        await app.StartAsync(bound.Token);

        var running = await app.ResourceNotifications.WaitForResourceAsync(
            "service", e => e.Snapshot.State?.Text == KnownResourceStates.Running, bound.Token);
        await app.StopAsync(bound.Token);
        int[] ports = [.. running.Snapshot.EnvironmentVariables.Where(v => v.Name.StartsWith("CHOSEN_PORT_", StringComparison.Ordinal))
            .Select(v => int.Parse(v.Value!, CultureInfo.InvariantCulture))];
        Assert.Equal(SampleSize, ports.Length);
        return ports;
    }
}
