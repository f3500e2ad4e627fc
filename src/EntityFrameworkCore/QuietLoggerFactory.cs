using Microsoft.EntityFrameworkCore.Infrastructure;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Lowers EF Core's messages about the outbox's own commands, and its errors in final commits, to level Debug.</summary>
/// <remarks>The relay uses the application's context, so no log filter could tell its commands from those of the application.</remarks>
internal sealed class QuietLoggerFactory(ILoggerFactory inner) : ILoggerFactory
{
    /// <summary>Wraps the factory that EF Core would use.</summary>
    public static ILoggerFactory Create(IServiceProvider contextServices)
    {
        var options = contextServices.GetService<IDbContextOptions>()?.FindExtension<CoreOptionsExtension>();
        var factory = options?.LoggerFactory ?? options?.ApplicationServiceProvider?.GetService<ILoggerFactory>();
        return new QuietLoggerFactory(factory ?? NullLoggerFactory.Instance);
    }

    public ILogger CreateLogger(string categoryName) => new QuietLogger(inner.CreateLogger(categoryName));

    public void AddProvider(ILoggerProvider provider) => inner.AddProvider(provider);

    public void Dispose()
    {
        // The application owns the inner factory.
    }

    private sealed class QuietLogger(ILogger inner) : ILogger
    {
        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull
            => inner.BeginScope(state);

        public bool IsEnabled(LogLevel logLevel) => inner.IsEnabled(logLevel);

        public void Log<TState>(
            LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter)
            => inner.Log(IsRoutine(logLevel) ? LogLevel.Debug : logLevel, eventId, state, exception, formatter);

        // A final commit expects conflicts and duplicates. It throws any other exception, which its caller then logs.
        private static bool IsRoutine(LogLevel level) => level switch
        {
            LogLevel.Information => Outbox.IsInOwnWork,
            LogLevel.Error => SqlCommit.IsRunning,
            _ => false,
        };
    }
}
