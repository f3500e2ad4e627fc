using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Commits.Transactions;

/// <summary>Contains the helpers of <see cref="TransactionCases"/> and <see cref="TransactionTimingCases"/>.</summary>
public abstract class TransactionTestBase(IRedisFixture redis)
{
    private protected static readonly RedisTransactionOptions s_patient = new() { Timeout = TimeSpan.FromMinutes(2) };
    private protected static readonly LeaseOptions s_long = new() { Ttl = TimeSpan.FromMinutes(2) };

    private protected readonly string _name = $"t{Guid.NewGuid():N}";

    private protected static Task UntilQueuedAsync(TestHost host, string name, int count = 1) => Eventually.TrueAsync(
        async () => await host.Database.SortedSetLengthAsync(LeaseKeys.Of(name).Queue) == count, $"{count} waiters are in the queue");

    private protected Task<TestHost> StartAsync(Partitions? partitions = null)
        => TestHost.StartAsync(redis.ConnectionString, app => app.Named(_name, partitions));

    private protected Task<TestHost> StartIndexedAsync(RecordIndex<Account> index, Partitions? partitions = null)
        => StartWithAsync(app => app.Named(_name, partitions).Record<Account>(record => record.Index(index)));

    private protected Task<TestHost> StartWithAsync(Action<RedisCoordinationBuilder> configure)
        => TestHost.StartAsync(redis.ConnectionString, configure);
}
