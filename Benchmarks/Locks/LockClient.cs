using AspireRedis.Coordination;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using StackExchange.Redis;

namespace AspireRedis.Benchmarks.Locks;

/// <summary>Represents a client process that uses leases, with the same connection settings as the shop's services.</summary>
internal sealed class LockClient : IAsyncDisposable
{
    private readonly RedisDeployment _deployment;

    private LockClient(RedisDeployment deployment)
    {
        _deployment = deployment;
        Leases = new RedisLeaseProvider(deployment, TimeProvider.System, NullLogger<RedisLeaseProvider>.Instance);
        Commands = new RedisCommands(
            deployment, new(deployment, Options.Create(new DurableWriterOptions())), new(deployment, Durability.Memory), Leases);
    }

    public IDatabase Database => _deployment.Database;

    public RedisLeaseProvider Leases { get; }

    public IRedisCommands Commands { get; }

    public static async Task<LockClient> ConnectAsync(string connectionString)
        => new(await RedisDeployment.ConnectAsync(ConfigurationOptions.Parse(connectionString)));

    public async ValueTask DisposeAsync()
    {
        await Leases.DisposeAsync();
        await _deployment.DisposeAsync();
    }
}
