using System.Globalization;
using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Hosting;
using Xunit;
using PortAllocator = AspireRedis.Topology.PortAllocator;

namespace AspireRedis.AppHost.Tests;

/// <summary>Tests that Aspire and <see cref="PortAllocator"/> cannot choose the same port.</summary>
public sealed class PortTests
{
    // Both allocators choose ports at random. This many ports are enough to detect that their ranges overlap.
    private const int SampleSize = 40;

    [Fact]
    public async Task Aspire_chooses_ports_below_the_range_for_Redis_nodes()
    {
        var aspirePorts = await PortsChosenByAspireAsync(OwnModel.Create("executable"));

        var lowestNodePort = Enumerable.Range(0, SampleSize).Min(_ => PortAllocator.Next());
        Assert.All(aspirePorts, port => Assert.InRange(port, 1, lowestNodePort - 1));
    }

    [Theory]
    [InlineData("ASPIRE_PROXYLESS_ENDPOINT_PORT_RANGE", "2000-2999", 2000, 2999)]
    [InlineData("DcpPublisher:ProxylessEndpointPortRangeStart", "30000", 30000, 32767)]
    [InlineData("DcpPublisher:ProxylessEndpointPortRangeEnd", "10999", 10000, 10999)]
    public async Task Port_range_configured_by_the_user_is_kept(string key, string value, int lowest, int highest)
    {
        var builder = OwnModel.Create("executable");
        builder.Configuration[key] = value;

        Assert.All(await PortsChosenByAspireAsync(builder), port => Assert.InRange(port, lowest, highest));
    }

    private static async Task<int[]> PortsChosenByAspireAsync(IDistributedApplicationBuilder builder)
    {
        using var bound = new CancellationTokenSource(StartedAppHost.Bound);
        builder.AddRedlockNodes("locks", 3);
        // Aspire assigns ports to this service, but the service never listens on them, so it cannot conflict with other tests.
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
