using AspireRedis.Coordination.Connection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>
/// Prevents the host from starting if the library cannot work with the servers, or if they do not support the configured level of
/// durability. If Redis is unavailable, the host starts anyway, and <see cref="ServerMonitor"/> checks the servers later.
/// </summary>
internal sealed class ServerRequirements(RedisDeployment deployment, Durability durability, ILogger<ServerRequirements> logger)
    : IHostedService
{
    private static readonly TimeSpan s_bound = TimeSpan.FromSeconds(2);

    /// <summary>Throws if a primary is too old, has no streams, or does not support a level of durability.</summary>
    /// <exception cref="NotSupportedException">The library cannot work with the server.</exception>
    /// <exception cref="DurabilityNotSupportedException">The server does not support the level.</exception>
    public static async Task<ServerCapabilities> CheckAsync(
        RedisPrimary primary, Durability durability, CancellationToken cancellationToken)
    {
        var capabilities = await primary.CapabilitiesAsync(cancellationToken).ConfigureAwait(false);
        var (_, info) = await primary.InfoAsync("server", cancellationToken).ConfigureAwait(false);
        if (Version.TryParse(NodeFields.OfInfo(info).Find("redis_version"), out var version) && version.Major < 7)
        {
            throw new NotSupportedException($"The server runs Redis {version}, but this library needs Redis 7.0 or newer, or Valkey.");
        }
        if (capabilities.StreamsError is { } error)
        {
            throw new NotSupportedException($"This library needs streams, but the server rejects the command XADD: {error}");
        }
        var missing = durability != Durability.Memory && !capabilities.HasWait ? ServerCapabilities.NoWait
            : durability != Durability.Fsync ? null
            : await primary.RunAsync(DurabilitySupport.MissingForFsyncAsync, repeatable: true, cancellationToken).ConfigureAwait(false);
        return missing is null ? capabilities : throw new DurabilityNotSupportedException(durability, missing);
    }

    /// <inheritdoc cref="CheckAsync" path="/exception"/>
    public async Task StartAsync(CancellationToken cancellationToken)
    {
        using var bound = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        bound.CancelAfter(s_bound);
        try
        {
            await deployment.WaitUntilStartedAsync(bound.Token).ConfigureAwait(false);
            var all = await Task.WhenAll(deployment.Primaries.Select(primary => CheckAsync(primary, durability, bound.Token)))
                .ConfigureAwait(false);
            if (Array.Exists(all, capabilities => !capabilities.HasWait))
            {
                logger.LogWarning("The server does not offer the command WAIT. Writes cannot wait for a replica, so a failover can lose them.");
            }
        }
        catch (Exception e) when (e.IsRedisError() || (e is OperationCanceledException && !cancellationToken.IsCancellationRequested))
        {
            // The connection already logs that Redis is unavailable.
            logger.Log(durability == Durability.Fsync ? LogLevel.Warning : LogLevel.Debug,
                "Could not check whether Redis supports durability level {Durability}. The first write will check again. {Reason}",
                durability, e.Message);
        }
    }

    public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;
}
