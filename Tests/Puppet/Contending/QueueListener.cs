using System.Diagnostics.Metrics;
using AspireRedis.Coordination;

namespace AspireRedis.Puppet.Contending;

/// <summary>
/// Detects when the server has added a client to a lease's queue. It listens to the metric <c>redis.lock.contentions</c>, which the library
/// increments in the waiting call's execution context.
/// </summary>
internal sealed class QueueListener : IDisposable
{
    private readonly AsyncLocal<Action?> _attempt = new();
    private readonly MeterListener _listener = new();

    public QueueListener()
    {
        _listener.InstrumentPublished = static (instrument, listener) =>
        {
            if (instrument.Meter.Name == CoordinationDiagnostics.Name && instrument.Name == "redis.lock.contentions")
            {
                listener.EnableMeasurementEvents(instrument);
            }
        };
        _listener.SetMeasurementEventCallback<long>((_, _, _, _) => _attempt.Value?.Invoke());
        _listener.Start();
    }

    /// <summary>Runs <paramref name="acquire"/>, and calls <paramref name="queued"/> once it is waiting in the queue.</summary>
    public async Task<T> ListenAsync<T>(Action queued, Func<Task<T>> acquire)
    {
        _attempt.Value = queued;
        return await acquire();
    }

    public void Dispose() => _listener.Dispose();
}
