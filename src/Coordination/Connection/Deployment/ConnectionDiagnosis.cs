using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Connection;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Finds out why a connection is down, so that failed commands can report the cause. Safe for concurrent use.</summary>
internal sealed class ConnectionDiagnosis(Func<ConfigurationOptions> options, TimeProvider clock)
{
    private static readonly TimeSpan s_diagnosisInterval = TimeSpan.FromSeconds(1);

    private long _diagnosedAt;

    /// <summary>Gets the TLS or authentication error that prevents the connection; null if none is known.</summary>
    public Exception? Error { get; private set; }

    /// <summary>
    /// Checks for a TLS or authentication error if the connection is down, so that failed commands can report the
    /// error. This method is not used with Sentinels or in a cluster.
    /// </summary>
    public void Refresh(IConnectionMultiplexer connection)
    {
        if (connection.IsConnected)
        {
            Error = null;
            return;
        }

        var now = clock.GetTimestamp();
        var last = Volatile.Read(ref _diagnosedAt);
        var isDue = clock.GetElapsedTime(last, now) >= s_diagnosisInterval;
        if (isDue && Interlocked.CompareExchange(ref _diagnosedAt, now, last) == last)
        {
            _ = Background.Run(DiagnoseAsync);
        }

        async Task DiagnoseAsync()
        {
            var node = connection.GetEndPoints()[0];
            Error = await NodeLink.DiagnoseAsync(options(), node, CancellationToken.None).ConfigureAwait(false);
        }
    }
}
