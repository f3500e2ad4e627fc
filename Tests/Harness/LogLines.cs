using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Harness;

/// <summary>Records all log entries.</summary>
public sealed class LogLines : ILoggerFactory, ILoggerProvider
{
    public ConcurrentQueue<(LogLevel Level, string Category, string Text, Exception? Exception)> Lines { get; } = [];

    /// <summary>Returns the messages of one category.</summary>
    public IEnumerable<string> Of(string category) => Lines.Where(line => line.Category == category).Select(line => line.Text);

    public void AddProvider(ILoggerProvider provider) => throw new NotSupportedException();

    public ILogger CreateLogger(string categoryName) => new Logger(categoryName, this);

    public void Dispose()
    {
    }

    private sealed class Logger(string category, LogLines log) : ILogger
    {
        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(
            LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter)
            => log.Lines.Enqueue((logLevel, category, formatter(state, exception), exception));
    }
}
