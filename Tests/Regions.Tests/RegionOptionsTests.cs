using System.Net;

namespace AspireRedis.Regions.Tests;

/// <summary>Tests that invalid options are rejected with a message that contains their names.</summary>
public sealed class RegionOptionsTests
{
    [Fact]
    public async Task Valid_region_options_are_accepted()
    {
        await using var agent = new RegionAgent(Valid());
        Assert.False(agent.IsWorking);
    }

    [Fact]
    public void Internal_timeouts_grow_with_the_options_that_they_must_cover()
    {
        var options = new RegionOptions { LeaseTtl = TimeSpan.FromSeconds(20), DownAfter = TimeSpan.FromSeconds(10) };

        Assert.Equal(options.LeaseTtl, options.MaxPause);
        Assert.Equal(options.DownAfter, options.FailoverTimeout);
    }

    [Theory]
    [InlineData("Name")]
    [InlineData("Witnesses")]
    [InlineData("LeaseTtl")]
    [InlineData("NodeTimeout")]
    [InlineData("DownAfter")]
    public void Error_names_each_invalid_region_option(string option)
    {
        var options = Valid();
        switch (option)
        {
            case "Name":
                options.Name = "c";
                break;
            case "Witnesses":
                options.Witnesses = "127.0.0.1:1,127.0.0.1:2";
                break;
            case "LeaseTtl":
                options.LeaseTtl = TimeSpan.FromMilliseconds(999);
                break;
            case "NodeTimeout":
                options.NodeTimeout = options.LeaseTtl * 0.6;
                break;
            default:
                options.DownAfter = TimeSpan.FromSeconds(1);
                break;
        }
        Assert.Contains(option, Assert.ThrowsAny<ArgumentException>(() => new RegionAgent(options)).Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("127.0.0.1:1", "no Sentinels: a single server, or a Redis Cluster")]
    [InlineData("127.0.0.1:1,serviceName=one,password=x", "one service name for both")]
    [InlineData("127.0.0.1:1,serviceName=two,password=p", "one password for both")]
    public void Duplicate_regions_are_rejected(string connectionString, string why)
    {
        var options = Valid();
        options.Regions[1].ConnectionString = connectionString;
        Assert.True(Record.Exception(() => new RegionAgent(options)) is ArgumentException, why);
    }

    [Fact]
    public void Replication_addresses_and_client_addresses_are_mapped_separately()
    {
        var region = Valid().Regions[0];
        region.Links["127.0.0.1:5"] = "192.0.2.1:7001";
        region.EndpointMap = "127.0.0.1:4=127.0.0.1:31004,127.0.0.1:5=127.0.0.1:31005,192.0.2.1:7001=127.0.0.1:32001";
        region.Validate();
        var (sentinel, server) = (IPEndPoint.Parse("127.0.0.1:4"), IPEndPoint.Parse("127.0.0.1:5"));
        Assert.Equal(IPEndPoint.Parse("192.0.2.1:7001"), region.FromOutside(server));
        Assert.Equal(IPEndPoint.Parse("127.0.0.1:31005"), region.ReachedAt(server, fromOutside: false));
        Assert.Equal(IPEndPoint.Parse("127.0.0.1:32001"), region.ReachedAt(server, fromOutside: true));
        // This node is not behind a link, so both regions use the same address to connect to it.
        Assert.Equal(IPEndPoint.Parse("127.0.0.1:31004"), region.ReachedAt(sentinel, fromOutside: true));
    }

    [Fact]
    public void Malformed_region_endpoint_map_is_rejected()
    {
        var options = Valid();
        options.Regions[1].EndpointMap = "127.0.0.1:6";
        Assert.Contains("EndpointMap", Assert.Throws<ArgumentException>(() => new RegionAgent(options)).Message, StringComparison.Ordinal);
    }

    internal static RegionOptions Valid() => new()
    {
        Name = "a",
        Witnesses = "127.0.0.1:1,127.0.0.1:2,127.0.0.1:3",
        Regions =
        {
            new RegionDefinition { Name = "a", ConnectionString = "127.0.0.1:4,serviceName=one,password=p", Servers = "127.0.0.1:5" },
            new RegionDefinition { Name = "b", ConnectionString = "127.0.0.1:6,serviceName=two,password=q", Servers = "127.0.0.1:7" },
        },
    };
}
