using System.Collections.Concurrent;

namespace AspireRedis.UpgradeService.Support;

/// <summary>Collects the errors of the service, and prints them together with its warnings.</summary>
internal sealed class ErrorLog : ILoggerProvider, ILogger
{
    public static ConcurrentQueue<string> Errors { get; } = [];

    public ILogger CreateLogger(string categoryName) => this;

    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull
        => null;

    public bool IsEnabled(LogLevel logLevel) => logLevel >= LogLevel.Warning;

    public void Log<TState>(
        LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter)
    {
        if (!IsEnabled(logLevel))
        {
            return;
        }

        var text = $"{formatter(state, exception)} {exception?.Message}".ReplaceLineEndings(" ");
        Console.WriteLine($"{DateTime.UtcNow:mm:ss} {logLevel}: {text}");
        if (logLevel >= LogLevel.Error)
        {
            Errors.Enqueue(text);
        }
    }

    public void Dispose()
    {
    }
}
