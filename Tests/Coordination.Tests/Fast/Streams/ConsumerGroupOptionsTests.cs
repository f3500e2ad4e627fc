using AspireRedis.Harness;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Coordination.Tests.Fast.Streams;

public sealed class ConsumerGroupOptionsTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    public static TheoryData<string, Action<ConsumerGroupOptions>> Refused => new()
    {
        { "Group", o => o.Group = "" },
        { "Group", o => o.Group = " " },
        { "Consumer", o => o.Consumer = "" },
        { "BatchSize", o => o.BatchSize = 0 },
        { "BatchSize", o => o.BatchSize = int.MaxValue },
        { "MaxConcurrency", o => o.MaxConcurrency = 0 },
        // Each handler has a worker, so this number would need gigabytes of memory.
        { "MaxConcurrency", o => o.MaxConcurrency = int.MaxValue },
        { "Group", o => o.Group = "sales#1" },
        { "MaxDeliveries", o => o.MaxDeliveries = 0 },
        { "MaxGroupConcurrency", o => o.MaxGroupConcurrency = 0 },
        { "MaxGroupRate", o => o.MaxGroupRate = double.NaN },
        { "HandlerTimeout", o => o.HandlerTimeout = TimeSpan.Zero },
        // XREADGROUP treats BLOCK 0 as infinite.
        { "BlockTimeout", o => o.BlockTimeout = TimeSpan.Zero },
        { "BlockTimeout", o => o.BlockTimeout = TimeSpan.MaxValue },
        { "BatchDelay", o => o.BatchDelay = Timeout.InfiniteTimeSpan },
        { "MinIdle", o => o.MinIdle = TimeSpan.Zero },
        { "MinIdle", o => o.MinIdle = TimeSpan.FromHours(2) },
        { "RetryDelay", o => o.RetryDelay = TimeSpan.Zero },
        { "MaxRetryDelay", o => o.MaxRetryDelay = o.RetryDelay - TimeSpan.FromMilliseconds(1) },
        { "ForgetConsumersAfter", o => o.ForgetConsumersAfter = o.MinIdle - TimeSpan.FromMilliseconds(1) },
        { "DeduplicationPeriod", o => o.DeduplicationPeriod = TimeSpan.Zero },
        { "MaxPending", o => o.MaxPending = 0 },
        { "DrainTimeout", o => o.DrainTimeout = TimeSpan.FromTicks(-1) },
        { "DrainTimeout", o => o.DrainTimeout = TimeSpan.MaxValue },
        { "ForgetConsumersAfter", o => o.ForgetConsumersAfter = TimeSpan.MaxValue },
        { "NewerVersionsWait", o => o.NewerVersionsWait = TimeSpan.MaxValue },
    };

    [Theory]
    [MemberData(nameof(Refused), DisableDiscoveryEnumeration = true)]
    public async Task Error_names_the_invalid_option(string name, Action<ConsumerGroupOptions> spoil)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        var options = new ConsumerGroupOptions { Group = "g" };
        spoil(options);
        var thrown = Assert.ThrowsAny<ArgumentException>(() => new RunningGroup<Numbered>(client, Numbered.Topic("{refused}"), options));
        Assert.Equal(name, thrown.ParamName);
    }
}
