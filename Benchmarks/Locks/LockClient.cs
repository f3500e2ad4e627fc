using AspireRedis.Coordination;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using StackExchange.Redis;

namespace AspireRedis.Benchmarks.Locks;

/// <summary>Represents a client process that uses leases, with the same connection settings as the shop's services.</summary>
internal sealed class LockClient : IAsyncDisposable
{
    private readonly RedisDeployment _deployment;
    private readonly DurableWriter _writer;

    private LockClient(RedisDeployment deployment, Durability? durability)
    {
        _deployment = deployment;
        _writer = new DurableWriter(deployment, Options.Create(new DurableWriterOptions()));
        var defaults = new DefaultDurability(deployment, durability);
        Leases = new RedisLeaseProvider(deployment, new(_writer, defaults), TimeProvider.System, NullLogger<RedisLeaseProvider>.Instance);
        Commands = new RedisCommands(deployment, _writer, defaults, Leases);
    }

    public IDatabase Database => _deployment.Database;

    public RedisLeaseProvider Leases { get; }

    public IRedisCommands Commands { get; }

    /// <param name="connectionString">The connection string.</param>
    /// <param name="durability">The level of the leases; null for the library's default. The other libraries wait for no replica.</param>
    public static async Task<LockClient> ConnectAsync(string connectionString, Durability? durability = Durability.Memory)
        => new(await RedisDeployment.ConnectAsync(ConfigurationOptions.Parse(connectionString)), durability);

    public async ValueTask DisposeAsync()
    {
        await Leases.DisposeAsync();
        await _writer.DisposeAsync();
        await _deployment.DisposeAsync();
    }
}
