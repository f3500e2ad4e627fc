using AspireRedis.Coordination.Common;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Checks whether the subscriptions on a primary still receive messages. Safe for concurrent use.</summary>
/// <remarks>Subscriptions have a connection of their own. A firewall can drop it silently while commands still work.</remarks>
internal sealed class SubscriptionProbe(RedisPrimary primary)
{
    private static readonly TimeSpan s_interval = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_timeout = TimeSpan.FromMilliseconds(250);

    private readonly Lock _lock = new();
    private Task<bool>? _check;
    private Deadline _expiry;

    /// <summary>Returns true if the connection has answered in the last second. All callers share one <c>PING</c>.</summary>
    public Task<bool> IsAliveAsync(CancellationToken cancellationToken)
    {
        lock (_lock)
        {
            if (_check is null || _expiry.HasPassed)
            {
                _expiry = new Deadline(primary.Clock, s_interval);
                _check = PingAsync();
            }

            return _check.WaitAsync(cancellationToken);
        }
    }

    private async Task<bool> PingAsync()
    {
        Task ping = primary.Connection.GetSubscriber().PingAsync(CommandFlags.DemandMaster).Observed();
        await ping.WaitAsync(s_timeout, primary.Clock).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return ping.IsCompletedSuccessfully;
    }
}
