namespace AspireRedis.Coordination.Tests.Common;

[Trait("Speed", "Fast")]
public sealed class HistogramTests
{
    [Theory]
    [InlineData(0.001)]
    [InlineData(90)]
    [InlineData(20 * 60)]
    [InlineData(6 * 3600)]
    public void Usual_duration_falls_into_a_narrow_bucket(double seconds)
    {
        var bounds = StreamMetrics.DeliveryDuration.Advice!.HistogramBucketBoundaries!;

        var lower = bounds.Last(bound => bound < seconds);
        var upper = bounds.First(bound => bound >= seconds);

        Assert.InRange(upper / lower, 1, 3);
    }
}
