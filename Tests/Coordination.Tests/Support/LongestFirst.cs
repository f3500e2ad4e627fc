using Xunit.Abstractions;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Starts the test classes that wait longest first. Otherwise, the run can end with one of them and idle processors.</summary>
public sealed class LongestFirst : ITestCollectionOrderer
{
    private static readonly string[] s_longest =
    [
        nameof(AclTests), nameof(Managed.OneAddressTests), nameof(Locking.LeaseRefusalTests), nameof(AspNetCore.SentinelHealthTests),
        nameof(AspNetCore.StartTests), nameof(Switchover.FailedSwitchoverTests), nameof(Streams.ConsumerGroupRetryTests),
        nameof(Locking.LeaseQueueTests), nameof(Jobs.JobAttemptTests), nameof(Failover.RedisFailureTests),
    ];

    // The name of a class's own collection ends with the name of the class.
    public IEnumerable<ITestCollection> OrderTestCollections(IEnumerable<ITestCollection> testCollections)
        => testCollections.OrderByDescending(collection => s_longest.Contains(collection.DisplayName.Split('.')[^1]));
}
