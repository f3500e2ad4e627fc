using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Common;

[Trait("Speed", "Fast")]
public sealed class RecentPeakTests
{
    [Fact]
    public void Lower_peak_appears_when_a_higher_one_expires()
    {
        var clock = new FakeTimeProvider();
        var peak = new RecentPeak(TimeSpan.FromSeconds(5), clock);
        List<string> shown = [];

        foreach (var value in (int[])[1, 9, 0, 4, 0, 0, 0])
        {
            peak.Record(value, $"lock{value}");
            shown.Add($"{peak.Value} {peak.Name}");
            clock.Advance(TimeSpan.FromSeconds(2));
        }

        Assert.Equal(["1 lock1", "9 lock9", "9 lock9", "9 lock9", "4 lock4", "4 lock4", "0 lock0"], shown);
    }
}
