using AspireRedis.Chaos.Regions;
using AspireRedis.Chaos.Regions.Faults;
using AspireRedis.Coordination;

namespace AspireRedis.Chaos.Tests.Regions;

/// <summary>Tests the command-line options of <c>eng/region drill</c>.</summary>
public sealed class RegionDrillOptionsTests
{
    [Fact]
    public void Drill_options_are_parsed()
    {
        var drill = RegionDrillOptions.Parse(
            ["--promotions", "20", "--switches", "10", "--rate", "100", "--latency", "80", "--durability", "region", "--seed", "1"]);
        // By default, a drill makes one planned switch for every two promotions.
        Assert.Equal(10, RegionDrillOptions.Parse(["--promotions", "20"]).Switches);
        Assert.Equal(0, RegionDrillOptions.Parse(["--promotions", "1", "--without-permission-check"]).Switches);
        var faults = RegionDrillOptions.Parse(["--faults", "3", "--only", "FreezeRegion,KillWitness"]);
        Assert.Equal(3, faults.Faults);
        Assert.Equal([RegionFaultKind.FreezeRegion, RegionFaultKind.KillWitness], faults.FaultKinds);
        Assert.Equal(new RegionDrillOptions(20, 10, 100, TimeSpan.FromMilliseconds(80), Durability.Region, 1, null), drill);
    }

    [Theory]
    [InlineData("--promotions is missing")]
    [InlineData("--promotions must be a number", "--promotions", "-1")]
    [InlineData("--durability must be region, replica or memory", "--promotions", "1", "--durability", "fsync")]
    [InlineData("--json: the folder", "--promotions", "1", "--json", "/no/such/folder/file")]
    [InlineData("--only: unknown fault 'Flood'", "--faults", "1", "--only", "Flood")]
    [InlineData("--only requires --faults", "--promotions", "1", "--only", "FreezeRegion")]
    [InlineData("Unknown option '--what'", "--what", "1")]
    [InlineData("start different drills", "--backup-orders", "100", "--promotions", "1")]
    public void Error_names_the_invalid_drill_option(string message, params string[] arguments)
        => Assert.Contains(message, Assert.Throws<ArgumentException>(() => RegionDrillOptions.Parse(arguments)).Message,
            StringComparison.Ordinal);
}
