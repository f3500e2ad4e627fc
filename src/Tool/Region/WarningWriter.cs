using AspireRedis.Regions;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Tool.Region;

/// <summary>Writes an operation's warnings.</summary>
internal sealed class WarningWriter(TextWriter to) : ILogger<RegionOperator>
{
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
