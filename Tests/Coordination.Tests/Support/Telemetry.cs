using System.Collections.Concurrent;
using System.Diagnostics;
using System.Diagnostics.Metrics;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>
/// Records the library's telemetry. Other tests in this process produce telemetry at the same time, so each test must filter by its own
/// names.
/// </summary>
internal sealed class Telemetry : IDisposable
{
    private readonly MeterListener _meters = new();
    private readonly ActivityListener _activities;

    public Telemetry()
    {
        _activities = new ActivityListener
        {
            ShouldListenTo = source => source.Name is CoordinationDiagnostics.Name or CoordinationDiagnostics.CommandsName,
            Sample = (ref ActivityCreationOptions<ActivityContext> _) => ActivitySamplingResult.AllData,
            ActivityStopped = Spans.Enqueue,
        };
        ActivitySource.AddActivityListener(_activities);
        _meters.InstrumentPublished = (instrument, listener) =>
        {
            if (instrument.Meter.Name == CoordinationDiagnostics.Name)
            {
                listener.EnableMeasurementEvents(instrument);
            }
        };
        _meters.SetMeasurementEventCallback<long>((instrument, value, tags, _) => Measured(instrument, value, tags));
        _meters.SetMeasurementEventCallback<double>((instrument, value, tags, _) => Measured(instrument, value, tags));
        _meters.Start();
    }

    public ConcurrentQueue<Activity> Spans { get; } = new();

    public ConcurrentQueue<(string Name, double Value, KeyValuePair<string, object?>[] Tags)> Measurements { get; } = new();

    public IEnumerable<(string Name, double Value)> Values => Measurements.Select(m => (m.Name, m.Value));

    /// <summary>Returns the measurements in which any attribute has the given value.</summary>
    public List<(string Name, double Value, KeyValuePair<string, object?>[] Tags)> With(string attribute)
        => [.. Measurements.Where(m => m.Tags.Any(t => attribute.Equals(t.Value as string, StringComparison.Ordinal)))];

    /// <summary>Returns the spans for failovers away from the given node.</summary>
    public IEnumerable<Activity> FailoversFrom(string node)
        => Spans.Where(s => s.OperationName == "redis failover" && node.Equals(s.GetTagItem("redis.failover.from")));

    /// <summary>Returns the spans of a trace, in the order in which they ended.</summary>
    public List<Activity> SpansOf(Activity root) => [.. Spans.Where(s => s.TraceId == root.TraceId)];

    /// <summary>Returns the spans of a trace, except those for single commands.</summary>
    public List<Activity> OperationsOf(Activity root) => SpansOf(root).FindAll(s => s.GetTagItem("db.operation.name") is null);

    /// <summary>Reads the gauges, as an exporter does.</summary>
    public void Observe() => _meters.RecordObservableInstruments();

    public void Dispose()
    {
        _meters.Dispose();
        _activities.Dispose();
    }

    private void Measured(Instrument instrument, double value, ReadOnlySpan<KeyValuePair<string, object?>> tags)
        => Measurements.Enqueue((instrument.Name, value, tags.ToArray()));
}
