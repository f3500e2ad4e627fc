using System.Collections.Concurrent;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Releases leases, and ensures that they reach a living waiter. Safe for concurrent use.</summary>
internal sealed class LeaseReleaser(LeaseScript script, TimeProvider clock, LeaseTelemetry telemetry)
{
    private readonly ConcurrentDictionary<string, bool> _watchedHandoffs = new();
    private readonly ReleaseRetries _retries = new(clock);

    /// <summary>Releases a lease, or removes a waiter from the queue. Never throws.</summary>
    /// <returns>true if Redis has replied; false if the release is retried in the background.</returns>
    public Task<bool> ReleaseAsync(LeaseWaiter waiter) => _retries.RunAsync(() => TryReleaseAsync(waiter), waiter.Options.Ttl);

    private async Task<bool> TryReleaseAsync(LeaseWaiter waiter)
    {
        // The client may still retry the last attempt. If it acquired the lease after the release, nobody would use
        // the lease.
        await waiter.Attempt.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        try
        {
            var handoffTimeout = (long)await script.RunAsync("release", waiter).ConfigureAwait(false);
            if (handoffTimeout > 0)
            {
                _ = Background.Start(() => WatchHandoffAsync(waiter));
            }

            return true;
        }
        catch (Exception e)
        {
            telemetry.Logger.LogDebug(e, "Could not release the lease {Resource} yet.", waiter.Resource);
            return e is ObjectDisposedException;
        }
    }

    /// <summary>
    /// Checks whether the next waiter confirms the lease in time. If it does not, Redis hands the lease to the waiter
    /// behind it. Without this check, the other waiters would not try again until the previous lease was due to expire.
    /// </summary>
    private async Task WatchHandoffAsync(LeaseWaiter formerHolder)
    {
        var delay = formerHolder.Options.HandoffTimeout;

        // A check that is already scheduled also covers this hand-off.
        while (delay > TimeSpan.Zero && _watchedHandoffs.TryAdd(formerHolder.Resource, true))
        {
            try
            {
                await Task.Delay(delay + TimeSpan.FromMilliseconds(1), clock).ConfigureAwait(false);
                _watchedHandoffs.TryRemove(formerHolder.Resource, out _);
                var reply = await script.RunAsync("reassign", formerHolder).ConfigureAwait(false);
                delay = TimeSpan.FromMilliseconds((long)reply);
            }
            catch (Exception e)
            {
                telemetry.Logger.LogDebug(
                    e,
                    "Could not check whether a waiter confirmed the lease {Resource}.",
                    formerHolder.Resource);
                return;
            }
        }
    }
}
