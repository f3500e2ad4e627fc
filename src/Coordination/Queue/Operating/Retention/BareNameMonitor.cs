using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Finds the entries that another program has appended under the name of a stream, instead of its key.</summary>
internal sealed class BareNameMonitor(RedisDeployment deployment, EventTypes events, TimeProvider clock, ILogger<BareNameMonitor> logger)
    : BackgroundService
{
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(15);

    protected override Task ExecuteAsync(CancellationToken stoppingToken) => Loop.EveryAsync(
        s_interval,
        clock,
        () => CheckAllAsync(stoppingToken),
        e => logger.LogDebug(e, "Could not look for entries under the names of the streams."),
        stoppingToken,
        startNow: true);

    private async Task CheckAllAsync(CancellationToken stopping)
    {
        await deployment.WaitUntilActiveAsync(stopping).ConfigureAwait(false);
        var streams = events.Streams
            .Where(stream => stream.IsOwned || stream.IsHandled)
            .Where(stream => stream.Parts[0].Key != stream.Name);

        // The checks run concurrently, so that an unavailable shard or a missing permission affects no other stream.
        await Task.WhenAll(streams.Select(stream => CheckAsync(stream, stopping))).ConfigureAwait(false);
    }

    private async Task CheckAsync(EventStream stream, CancellationToken stopping)
    {
        var hasEntries = await HasEntriesAsync(stream.Name, stopping).ConfigureAwait(false);
        if (hasEntries && !stream.HasEntriesUnderName)
        {
            logger.LogWarning("{Problem}", StreamFindings.OfEntriesUnderName(stream).ToString());
        }

        stream.HasEntriesUnderName = hasEntries;
    }

    private async Task<bool> HasEntriesAsync(string key, CancellationToken stopping)
    {
        try
        {
            var length = await deployment.RunAsync(
                key,
                database => database.StreamLengthAsync(key, CommandFlags.DemandMaster),
                repeatable: true,
                stopping).ConfigureAwait(false);
            return length > 0;
        }
        catch (RedisServerException e) when (e.HasCode("WRONGTYPE"))
        {
            return false;
        }
    }
}
