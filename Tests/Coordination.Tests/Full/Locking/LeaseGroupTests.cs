using AspireRedis.Harness;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Full.Locking;

/// <summary>Tests leases that are acquired and released concurrently. The library sends such calls to the server in groups.</summary>
public sealed class LeaseGroupTests
{
    private static readonly LeaseOptions s_noWait = new() { WaitTimeout = TimeSpan.Zero };

    [Fact]
    public async Task Every_call_in_a_batch_fails_when_Redis_is_unavailable()
    {
        await using var server = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(server.ConnectionString);
        server.Server.Kill();
        var attempts = Enumerable.Range(0, 50).Select(i => client.Leases.TryAcquireAsync($"gone:{i}", s_noWait)).ToList();
        foreach (var attempt in attempts)
        {
            await Assert.ThrowsAnyAsync<RedisException>(() => attempt.WaitAsync(TimeSpan.FromSeconds(30)));
        }
        await server.Server.StartAsync();
        foreach (var lease in await Task.WhenAll(Enumerable.Range(0, 50).Select(i => client.Leases.AcquireAsync($"gone:{i}"))))
        {
            await lease.DisposeAsync();
        }
    }
}
