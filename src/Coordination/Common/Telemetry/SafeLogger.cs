using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>Ignores the exceptions of the application's logger, for example when its disk is full.</summary>
/// <remarks>Otherwise, a warning could end a background loop or the whole process. Safe for concurrent use.</remarks>
internal sealed class SafeLogger<T>(ILogger inner) : ILogger<T>
{
    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull
        => inner.BeginScope(state);

    public bool IsEnabled(LogLevel logLevel)
    {
        try
        {
            return inner.IsEnabled(logLevel);
        }
        catch (Exception)
        {
            // The other providers may still want the entry.
            return true;
        }
    }

    public void Log<TState>(
        LogLevel logLevel,
        EventId eventId,
        TState state,
        Exception? exception,
        Func<TState, Exception?, string> formatter)
    {
        try
        {
            inner.Log(logLevel, eventId, state, exception, formatter);
        }
        catch (Exception)
        {
            // There is no other place to report this.
        }
    }
}
