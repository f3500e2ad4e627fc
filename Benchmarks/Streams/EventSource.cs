using System.Diagnostics;

namespace AspireRedis.Benchmarks.Streams;

/// <summary>Appends events at a fixed rate. Uses a dedicated thread, so that a busy thread pool does not affect the rate.</summary>
internal static class EventSource
{
    /// <param name="client">The client that publishes the events.</param>
    /// <param name="key">The stream's key.</param>
    /// <param name="count">The number of events.</param>
    /// <param name="perSecond">The number of events per second. After a delay, the missing events are appended immediately.</param>
    public static async Task AppendAsync(StreamClient client, string key, int count, int perSecond)
    {
        var events = client.EventsOf(key);
        var appending = await Task.Factory.StartNew(() =>
        {
            var start = Stopwatch.GetTimestamp();
            var calls = new List<Task>(count);
            for (var sent = 0; sent < count;)
            {
                for (var due = Math.Min(count, (int)(Stopwatch.GetElapsedTime(start).TotalSeconds * perSecond)); sent < due; sent++)
                {
                    calls.Add(events.PublishAsync(BenchmarkEvent.Now(sent)));
                }
                Thread.Sleep(1);
            }
            return Task.WhenAll(calls);
        }, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        await appending;
    }
}
