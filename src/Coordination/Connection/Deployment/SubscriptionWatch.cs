using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// Reports when the subscriptions of a connection are active again after an interruption. Messages may have been lost
/// in the meantime.
/// </summary>
internal sealed class SubscriptionWatch : IDisposable
{
    private readonly IConnectionMultiplexer _connection;
    private readonly Action _onRestored;
    private readonly ILogger _logger;

    public SubscriptionWatch(IConnectionMultiplexer connection, Action onRestored, ILogger logger)
    {
        _connection = connection;
        _onRestored = onRestored;
        _logger = logger;
        connection.ConnectionRestored += OnRestored;
        connection.ConfigurationChanged += OnChanged;
    }

    public void Dispose()
    {
        _connection.ConnectionRestored -= OnRestored;
        _connection.ConfigurationChanged -= OnChanged;
    }

    private void OnRestored(object? sender, ConnectionFailedEventArgs e) => _ = ReportAsync();

    private void OnChanged(object? sender, EndPointEventArgs e) => _ = ReportAsync();

    [SuppressMessage("Design", "CA1031", Justification = "An event handler has no caller to throw to.")]
    private async Task ReportAsync()
    {
        try
        {
            // The client resubscribes before it sends this command, so the subscriptions are active when the reply
            // arrives.
            await _connection.GetSubscriber().PingAsync(CommandFlags.DemandMaster).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            _logger.LogDebug(e, "Could not confirm that the subscriptions are active again.");
        }

        _onRestored();
    }
}
