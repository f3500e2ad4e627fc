using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Connection;

/// <summary>Tests durable writes on every topology with replicas. Some tests suspend the replicas.</summary>
public abstract class DurableWriterCases(IRedisFixture redis) : IAsyncLifetime
{
    private static readonly RedisScript s_count = RedisScript.Load<TestClient>("count");
    private static readonly RedisScript s_broken = RedisScript.Load<TestClient>("broken");
    private static readonly DurableWriterOptions s_patient = new() { AcknowledgeTimeout = TimeSpan.FromSeconds(60) };
    private static readonly DurableWriterOptions s_hasty = new() { AcknowledgeTimeout = TimeSpan.FromMilliseconds(300) };

    private IReadOnlyList<RedisProcess> _frozen = [];

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    /// <summary>Resumes the replicas, even after a failed test.</summary>
    public ValueTask DisposeAsync()
    {
        Thaw();
        GC.SuppressFinalize(this);
        return ValueTask.CompletedTask;
    }

    [Theory]
    [InlineData(Durability.Memory)]
    [InlineData(Durability.Replica)]
    public async Task Write_returns_the_result_of_its_script(Durability durability)
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(s_patient);
        RedisKey key = $"result:{durability}";
        Assert.Equal(1, (int)await writer.EvaluateAsync(s_count, [key], [], durability, default));
        Assert.Equal(2, (int)await writer.EvaluateAsync(s_count, [key], [], durability, default));
    }

    [Fact]
    public async Task Memory_durability_does_not_wait_for_a_replica()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(s_patient);
        await FreezeReplicasAsync("memory");
        Assert.Equal(1, (int)await writer.EvaluateAsync(s_count, ["memory"], [], Durability.Memory, default)
            .WaitAsync(s_patient.AcknowledgeTimeout / 2));
    }

    [Fact]
    public async Task Write_is_applied_but_reported_as_not_durable_when_the_replica_is_frozen()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(s_hasty);
        await Eventually.HoldsAsync(() => writer.EvaluateAsync(s_count, ["frozen"], [], Durability.Replica, default), "the write is acknowledged");
        var before = (int)await client.Database.StringGetAsync("frozen");
        await FreezeReplicasAsync("frozen");

        var thrown = await Assert.ThrowsAsync<NotDurableException>(() => writer.EvaluateAsync(s_count, ["frozen"], [], Durability.Replica,
            default));

        Assert.Equal((_frozen.Count, 0), (thrown.Required, thrown.Acknowledged));
        Assert.Equal(before + 1, (int)thrown.Result);
        Assert.Contains($"0 of {_frozen.Count} replicas", thrown.Message, StringComparison.Ordinal);
        Assert.Equal(before + 1, (int)await client.Database.StringGetAsync("frozen"));

        Thaw();
        await Eventually.HoldsAsync(() => writer.EvaluateAsync(s_count, ["frozen"], [], Durability.Replica, default),
            "writes are acknowledged again");
    }

    [Fact]
    public async Task Script_error_fails_its_own_write_only()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(s_patient);
        var writes = Enumerable.Range(0, 100)
            .Select(i => writer.EvaluateAsync(i % 10 == 5 ? s_broken : s_count, [i % 10 == 5 ? $"broken:{i}" : "unbroken"], [],
            Durability.Replica, default))
            .ToArray();

        foreach (var (i, write) in writes.Index())
        {
            var thrown = await Record.ExceptionAsync(() => write);
            if (i % 10 == 5)
            {
                Assert.Equal(RedisErrorKind.WrongType, Assert.IsType<RedisServerException>(thrown).Kind);
            }
            else
            {
                Assert.Null(thrown);
            }
        }
        Assert.Equal(90, (int)await client.Database.StringGetAsync("unbroken"));
    }

    [Fact]
    public async Task Cancellation_ends_the_wait_for_the_replica()
    {
        await using var client = await TestClient.ConnectAsync(redis.ConnectionString);
        await using var writer = client.CreateWriter(s_patient);
        // If the server does not know the script, the writer sends its text only after the first WAIT has ended.
        await writer.EvaluateAsync(s_count, ["{impatient}:script"], [], Durability.Memory, default);
        await FreezeReplicasAsync("impatient");
        using var cancellation = new CancellationTokenSource();
        var sent = writer.EvaluateAsync(s_count, ["impatient"], [], Durability.Replica, cancellation.Token);
        await Eventually.TrueAsync(() => client.Database.KeyExistsAsync("impatient"), "the write is applied");

        await cancellation.CancelAsync();

        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => sent.WaitAsync(s_patient.AcknowledgeTimeout / 2));
        Thaw();
    }

    /// <summary>Suspends all replicas in the shard that stores the key.</summary>
    private async Task FreezeReplicasAsync(string key)
    {
        _frozen = await redis.ReplicasOfAsync(KeySlot.Of(key));
        foreach (var replica in _frozen)
        {
            replica.Freeze();
        }
    }

    private void Thaw()
    {
        foreach (var replica in _frozen)
        {
            replica.Thaw();
        }
    }
}

public sealed class ReplicaDurableWriterTests(ReplicaFixture redis) : DurableWriterCases(redis), IClassFixture<ReplicaFixture>;

[Collection(SharedClusterCollection.Name)]
[Trait("Speed", "Long")]
public sealed class ClusterDurableWriterTests(ClusterFixture redis) : DurableWriterCases(redis);

[Collection(SharedSentinelsCollection.Name)]
[Trait("Speed", "Long")]
public sealed class SentinelDurableWriterTests(SentinelFixture redis) : DurableWriterCases(redis);
