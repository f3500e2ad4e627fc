using System.Diagnostics;
using AspireRedis.Regions;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Tool.Region;

/// <summary>Writes an operation's warnings, and writes its progress at most once a second.</summary>
internal sealed class ProgressWriter(TextWriter to, string unit) : IProgress<RegionProgress>, ILogger<RegionOperator>
{
    private long _last = Stopwatch.GetTimestamp();

    public void Report(RegionProgress value)
    {
        if (value.Done == value.Total || Stopwatch.GetElapsedTime(_last) >= TimeSpan.FromSeconds(1))
        {
            _last = Stopwatch.GetTimestamp();
            to.WriteLine($"{value.Done} of {value.Total} {unit}");
        }
    }

    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull => null;

    // The other messages repeat the result, which the command prints itself.
    public bool IsEnabled(LogLevel logLevel) => logLevel >= LogLevel.Warning;

    public void Log<TState>(
        LogLevel logLevel,
        EventId eventId,
        TState state,
        Exception? exception,
        Func<TState, Exception?, string> formatter)
    {
        if (IsEnabled(logLevel))
        {
            to.WriteLine(formatter(state, exception));
        }
    }
}
