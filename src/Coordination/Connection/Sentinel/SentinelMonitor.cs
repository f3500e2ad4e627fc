using System.Net;
using AspireRedis.Coordination.Common;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Connection;

/// <summary>Keeps the last report of one Sentinel, and receives its messages. Safe for concurrent use.</summary>
internal sealed class SentinelMonitor : IAsyncDisposable
{
    private static readonly TimeSpan s_replyTimeout = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_reconnectDelay = TimeSpan.FromMilliseconds(500);

    private readonly TimeProvider _clock;
    private readonly string _service;
    private readonly BackgroundWork _listening;

    /// <param name="options">The credentials, the TLS settings and the tunnel.</param>
    /// <param name="node">The address of the Sentinel.</param>
    /// <param name="service">The name of the primary.</param>
    /// <param name="clock">The clock for the time of reports.</param>
    /// <param name="onMessage">Receives the channel and the text of each message; null to receive no messages.</param>
    public SentinelMonitor(
        ConfigurationOptions options,
        EndPoint node,
        string service,
        TimeProvider clock,
        Action<SentinelMonitor, string, string>? onMessage)
    {
        var own = options.Clone();
        CurrentCredentials.UseForSentinel(own);
        Link = new NodeLink(node, reachedAt: null, own, s_replyTimeout);
        _service = service;
        _clock = clock;
        _listening = new(this, stopping => onMessage is null ? Task.CompletedTask : ListenAsync(onMessage, stopping));
        _listening.Start();
    }

    public NodeLink Link { get; }

    public EndPoint Node => Link.Node;

    /// <summary>Gets or sets the latest regular poll of this Sentinel.</summary>
    public Task Poll { get; set; } = Task.CompletedTask;

    /// <summary>Gets the Sentinel's last report; null if the last request failed.</summary>
    public SentinelView? View { get; private set; }

    /// <summary>
    /// Gets the error reply to the last request, for example because a permission is missing; null if there was none.
    /// </summary>
    public RedisServerException? Refusal { get; private set; }

    /// <summary>Requests a new report. Returns null if the Sentinel does not answer or monitors no primary.</summary>
    public async Task<SentinelView?> RefreshAsync()
    {
        try
        {
            View = await SentinelView.ReadAsync(Link, _service, _clock, _listening.Stopping).ConfigureAwait(false);
            Refusal = null;
        }
        catch (Exception e) when (_listening.Stopping.IsCancellationRequested || e.IsRedisError())
        {
            View = null;
            Refusal = e as RedisServerException;
        }

        return View;
    }

    public async ValueTask DisposeAsync()
    {
        await _listening.DisposeAsync().ConfigureAwait(false);
        await Link.DisposeAsync().ConfigureAwait(false);
    }

    /// <remarks>
    /// Failures are ignored. <see cref="RefreshAsync"/> reports them, and its reports replace the missed messages.
    /// </remarks>
    private Task ListenAsync(Action<SentinelMonitor, string, string> onMessage, CancellationToken stopping)
        => Loop.KeepRunningAsync(
            s_reconnectDelay,
            _clock,
            () => ReceiveAsync(onMessage, stopping),
            static _ => { },
            stopping);

    private async Task ReceiveAsync(Action<SentinelMonitor, string, string> onMessage, CancellationToken stopping)
    {
        var stream = await Link.OpenAsync(stopping).ConfigureAwait(false);
        await using var streamScope = stream.ConfigureAwait(false);
        await stream.WriteAsync(stopping, ["PSUBSCRIBE", "*"]).ConfigureAwait(false);

        while (true)
        {
            var reply = await stream.ReadAsync(stopping).ConfigureAwait(false);
            if (reply is object?[] and ["pmessage", _, string channel, string text])
            {
                onMessage(this, channel, text);
            }
        }
    }
}
