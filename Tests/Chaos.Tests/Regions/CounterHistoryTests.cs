using AspireRedis.Chaos.Regions.Faults;

namespace AspireRedis.Chaos.Tests.Regions;

/// <summary>Tests the check of the counters in a region drill.</summary>
public sealed class CounterHistoryTests
{
    private readonly CounterHistory _history = new();

    [Theory]
    [InlineData(3, 4, 6, false)]
    [InlineData(3, 4, 5, true)]
    [InlineData(3, 4, 4, true)]
    [InlineData(1, 4, 4, false)]
    [InlineData(1, 4, 5, true)]
    public void Counter_goes_back_if_a_value_repeats_or_a_later_one_is_lower(int sentAt, int at, int value, bool isBack)
    {
        _history.Add(new("us", Second(0), Second(2), 5));
        _history.Add(new("eu", Second(sentAt), Second(at), value));

        Assert.Equal(isBack, _history.FindStepBack() is not null);
    }

    [Theory]
    [InlineData(1, 5, false)]
    [InlineData(2, 5, true)]
    [InlineData(1, 0, true)]
    public void Lost_region_may_lose_only_unreplicated_increments_before_its_return(int replicated, int back, bool isBack)
    {
        _history.Add(new("us", Second(1), Second(2), 5));
        _history.Add(new("eu", Second(3), Second(4), 5));

        _history.AllowLoss("us", Second(replicated), Second(back));

        Assert.Equal(isBack, _history.FindStepBack() is not null);
    }

    private static DateTimeOffset Second(int second) => DateTimeOffset.UnixEpoch.AddSeconds(second);
}
