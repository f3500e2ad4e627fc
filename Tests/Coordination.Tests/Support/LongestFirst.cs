using Xunit.Abstractions;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Moves slow test classes to the front. If one of them started last, the processors would be idle while it runs.</summary>
public sealed class LongestFirst : ITestCollectionOrderer
{
    private static readonly string[] s_longest =
    [
        nameof(AclTests), nameof(Managed.OneAddressTests), nameof(Locking.LeaseRefusalTests), nameof(AspNetCore.SentinelHealthTests),
        nameof(AspNetCore.StartTests), nameof(Switchover.FailedSwitchoverTests), nameof(Streams.ConsumerGroupRetryTests),
        nameof(Locking.LeaseQueueTests), nameof(Jobs.JobAttemptTests), nameof(Failover.RedisFailureTests),
    ];

    // By default, xUnit puts each test class in its own collection, whose name ends with the class name.
    public IEnumerable<ITestCollection> OrderTestCollections(IEnumerable<ITestCollection> testCollections)
        => testCollections.OrderByDescending(collection => s_longest.Contains(collection.DisplayName.Split('.')[^1]));
}
