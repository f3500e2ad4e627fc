using System.Collections.Concurrent;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Describes one consumer in a group. Each consumer has its own connection, as if it ran in a separate process.</summary>
public sealed record Subscription(string ConnectionString, string Stream, string Consumer)
{
    public const string Group = "g";

    /// <summary>Gets the idle time after which another consumer may claim an entry.</summary>
    public TimeSpan MinIdle { get; init; } = TimeSpan.FromSeconds(1);
}

/// <summary>
/// Handles the numbers in a stream until the token is cancelled. If the handler throws an exception, the number must be delivered again.
/// </summary>
public delegate Task ConsumerLoop(Subscription subscription, Func<int, Task> handle, CancellationToken stopping);

/// <summary>Runs a consumer, and records the numbers that it has handled.</summary>
internal sealed class ConformanceConsumer : IAsyncDisposable
{
    private readonly CancellationTokenSource _stopping = new();
    private readonly ConcurrentQueue<int> _handled = new();
    private readonly Task _running;

    public ConformanceConsumer(ConsumerLoop loop, Subscription subscription, Func<int, Task>? handle = null)
        => _running = Task.Run(() => loop(
            subscription,
            async number =>
            {
                await (handle?.Invoke(number) ?? Task.CompletedTask);
                _handled.Enqueue(number);
            },
            _stopping.Token));

    public IReadOnlyCollection<int> Handled => _handled;

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        await _running.WaitAsync(TimeSpan.FromSeconds(60));
        _stopping.Dispose();
    }
}
