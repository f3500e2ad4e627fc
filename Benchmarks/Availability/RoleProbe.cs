using System.Diagnostics;
using AspireRedis.Coordination;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using StackExchange.Redis;

namespace AspireRedis.Benchmarks.Availability;

/// <summary>
/// Detects the promotion of a replica. Queries every server's role every few milliseconds. Also subscribes to the Sentinels' announcement,
/// which comes later.
/// </summary>
internal sealed class RoleProbe : IAsyncDisposable
{
    private readonly CancellationTokenSource _stopping = new();
    private readonly TaskCompletionSource<long> _promoted = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource<long> _announced = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly List<ConnectionMultiplexer> _connections = [];
    private Task _probing = Task.CompletedTask;

    private RoleProbe()
    {
    }

    /// <summary>Gets the time at which a server other than the original primary first reported that it is a primary.</summary>
    public Task<long> Promoted => _promoted.Task;

    /// <summary>Gets the time at which a Sentinel published <c>+promoted-slave</c>.</summary>
    public Task<long> Announced => _announced.Task;

    public static async Task<RoleProbe> StartAsync(LocalRedis redis, RedisNode primary)
    {
        var probe = new RoleProbe();
        foreach (var sentinel in redis.Topology.Sentinels)
        {
            var connection = await ConnectionMultiplexer.ConnectAsync(redis.Topology.ConnectionStringOf(sentinel),
                o => o.CommandMap = CommandMap.Sentinel);
            probe._connections.Add(connection);
            await connection.GetSubscriber().SubscribeAsync(
                RedisChannel.Literal("+promoted-slave"), (_, _) => probe._announced.TrySetResult(Stopwatch.GetTimestamp()));
        }
        var asked = new List<ConnectionMultiplexer>();
        foreach (var node in redis.Topology.Servers.Where(n => n != primary))
        {
            asked.Add(await ConnectionMultiplexer.ConnectAsync(redis.Topology.ConnectionStringOf(node),
                o => o.BacklogPolicy = BacklogPolicy.FailFast));
        }
        probe._connections.AddRange(asked);
        probe._probing = Task.WhenAll(asked.Select(probe.AskAsync));
        return probe;
    }

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        await _probing;
        await Task.WhenAll(_connections.Select(c => c.CloseAsync(allowCommandsToComplete: false)));
        _stopping.Dispose();
    }

    private async Task AskAsync(ConnectionMultiplexer connection)
    {
        while (!_stopping.IsCancellationRequested)
        {
            try
            {
                if ((string?)(await connection.GetDatabase().ExecuteAsync("ROLE"))[0] == "master")
                {
                    _promoted.TrySetResult(Stopwatch.GetTimestamp());
                    return;
                }
            }
            catch (Exception e) when (RedisFailure.Of(e) != RedisFailureKind.Final)
            {
                // The promotion closes all connections, so errors are expected.
            }
            await Task.Delay(5);
        }
    }
}
