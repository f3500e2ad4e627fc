using System.Collections.Concurrent;
using System.Diagnostics;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>
/// Continuously increments a counter with a script that must not be repeated. The final value must not be less than the number of
/// acknowledged increments, and may exceed it only by the number of increments with an unknown outcome.
/// </summary>
internal sealed class CountingLoad : IAsyncDisposable
{
    private static readonly RedisScript s_count = RedisScript.Load<TestClient>("count");

    private readonly CancellationTokenSource _stopping = new();
    private readonly ConcurrentQueue<Exception> _failures = new();
    private readonly Func<Task> _write;
    private readonly TimeSpan _pause;
    private readonly Task _running;
    private int _succeeded;
    private int _unknown;
    private long _longest;

    /// <param name="client">The client that sends the increments.</param>
    /// <param name="key">The key of the counter.</param>
    /// <param name="writer">The writer for durable increments, or null for level Memory.</param>
    /// <param name="pause">The delay between two increments. Default 2 ms.</param>
    public CountingLoad(TestClient client, string key, DurableWriter? writer = null, TimeSpan? pause = null)
    {
        Key = key;
        _pause = pause ?? TimeSpan.FromMilliseconds(10);
        _write = writer is null ? () => client.Deployment.EvaluateAsync(s_count, [key], [])
            : () => writer.EvaluateAsync(s_count, [key], [], Durability.Replica, default);
        _running = Task.Run(RunAsync);
    }

    public string Key { get; }

    public int Succeeded => Volatile.Read(ref _succeeded);

    /// <summary>Gets the number of increments with an unknown outcome.</summary>
    public int Unknown => Volatile.Read(ref _unknown);

    public IReadOnlyCollection<Exception> Failures => _failures;

    /// <summary>Gets the longest duration of an increment since <see cref="ForgetLongest"/>, including the current one.</summary>
    public TimeSpan Longest => TimeSpan.FromTicks(Volatile.Read(ref _longest));

    public void ForgetLongest() => Volatile.Write(ref _longest, 0);

    public async Task StopAsync()
    {
        await _stopping.CancelAsync();
        await _running;
    }

    /// <summary>Stops the load. Returns null if the counter's value is valid; otherwise, a description of the error.</summary>
    public async Task<string?> CheckAsync(TestClient client)
    {
        await StopAsync();
        var value = (int)await client.Deployment.RunAsync(Key, d => d.StringGetAsync(Key), repeatable: true);
        return value >= Succeeded && value <= Succeeded + Unknown ? null
            : $"{Key} is {value}, with {Succeeded} acknowledged and {Unknown} unknown";
    }

    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        _stopping.Dispose();
    }

    private async Task RunAsync()
    {
        while (!_stopping.IsCancellationRequested)
        {
            var began = Stopwatch.GetTimestamp();
            try
            {
                await _write();
                Interlocked.Increment(ref _succeeded);
            }
            catch (Exception e)
            {
                _failures.Enqueue(e);
                if (e is NotDurableException || RedisFailure.Of(e) != RedisFailureKind.NotApplied)
                {
                    Interlocked.Increment(ref _unknown);
                }
            }
            var took = Stopwatch.GetElapsedTime(began);
            if (took.Ticks > Volatile.Read(ref _longest))
            {
                Volatile.Write(ref _longest, took.Ticks);
            }
            await Task.Delay(_pause, CancellationToken.None);
        }
    }
}
