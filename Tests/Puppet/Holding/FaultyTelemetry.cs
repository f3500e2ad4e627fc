using System.Diagnostics;
using System.Diagnostics.Metrics;
using AspireRedis.Coordination;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Puppet.Holding;

/// <summary>A logger that blocks or throws between <see cref="Break"/> and <see cref="Repair"/>.</summary>
/// <param name="blocks">true to block; false to throw.</param>
public sealed class FaultyTelemetry(bool blocks) : ILoggerProvider, ILogger
{
    private volatile TaskCompletionSource? _repaired;
    private volatile bool _hasFailed;

    /// <summary>Gets a value indicating whether a call has blocked or thrown.</summary>
    public bool HasFailed => _hasFailed;

    public void Break() => _repaired = new TaskCompletionSource();

    public void Repair() => _repaired?.TrySetResult();

    /// <summary>Adds listeners for metrics and spans that fail in the same way. They affect the whole process.</summary>
    public IDisposable[] AddListeners()
    {
        var metrics = new MeterListener { InstrumentPublished = (instrument, listener) => listener.EnableMeasurementEvents(instrument) };
        metrics.SetMeasurementEventCallback<long>((instrument, _, _, _) => FailFor(instrument));
        metrics.SetMeasurementEventCallback<double>((instrument, _, _, _) => FailFor(instrument));
        metrics.Start();

        var spans = new ActivityListener
        {
            ShouldListenTo = source => source.Name.StartsWith(CoordinationDiagnostics.Name, StringComparison.Ordinal),
            Sample = (ref _) => ActivitySamplingResult.AllData,
            ActivityStarted = _ => FailIfBroken(),
            ActivityStopped = _ => FailIfBroken(),
        };
        ActivitySource.AddActivityListener(spans);
        return [metrics, spans];
    }

    public ILogger CreateLogger(string categoryName) => this;

    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull => null;

    public bool IsEnabled(LogLevel logLevel) => logLevel >= LogLevel.Warning;

    public void Log<TState>(
        LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter)
    {
        if (IsEnabled(logLevel))
        {
            FailIfBroken();
        }
    }

    public void Dispose() => Repair();

    private void FailFor(Instrument instrument)
    {
        if (instrument.Meter.Name == CoordinationDiagnostics.Name)
        {
            FailIfBroken();
        }
    }

    private void FailIfBroken()
    {
        if (_repaired is not { Task.IsCompleted: false } repaired)
        {
            return;
        }

        _hasFailed = true;
        if (!blocks)
        {
            throw new IOException("No space left on device");
        }

        repaired.Task.Wait();
    }
}
