using System.Diagnostics;

namespace AspireRedis.Benchmarks;

/// <summary>Repeats an action for a given time.</summary>
internal static class Round
{
    /// <summary>The time for which a benchmark runs before it is measured, so that .NET can optimize the code.</summary>
    public static readonly TimeSpan WarmUp = TimeSpan.FromSeconds(2);

    /// <summary>Returns the duration of each call in milliseconds.</summary>
    /// <param name="concurrency">The number of concurrent callers. Each caller receives its index.</param>
    /// <param name="length">The duration of the round.</param>
    /// <param name="action">The action to measure.</param>
    public static async Task<IReadOnlyList<double>> RunAsync(int concurrency, TimeSpan length, Func<int, Task> action)
    {
        var start = Stopwatch.GetTimestamp();
        var times = await Task.WhenAll(Enumerable.Range(0, concurrency).Select(worker => Task.Run(async () =>
        {
            var mine = new List<double>();
            while (Stopwatch.GetElapsedTime(start) < length)
            {
                var began = Stopwatch.GetTimestamp();
                await action(worker);
                mine.Add(Stopwatch.GetElapsedTime(began).TotalMilliseconds);
            }
            return mine;
        })));
        return [.. times.SelectMany(t => t)];
    }

    /// <summary>
    /// Measures several actions under the same conditions, and returns the median duration of each in milliseconds. A single caller
    /// alternates after every call, because its latency can double for a while when the scheduler moves a thread to another core.
    /// </summary>
    /// <param name="concurrency">The number of concurrent callers. Each caller receives its index.</param>
    /// <param name="length">The time for each action.</param>
    /// <param name="actions">The actions to measure.</param>
    public static async Task<double[]> MediansAsync(int concurrency, TimeSpan length, params Func<int, Task>[] actions)
    {
        if (concurrency == 1)
        {
            var times = await InTurnAsync(length * actions.Length, [.. actions.Select(action => (Func<Task>)(() => action(0)))]);
            return [.. times.Select(Statistics.Median)];
        }
        var medians = new double[actions.Length];
        for (var i = 0; i < actions.Length; i++)
        {
            medians[i] = Statistics.Median(await RunAsync(concurrency, length, actions[i]));
        }
        return medians;
    }

    /// <summary>
    /// Calls several actions alternately, and returns the duration of each call in milliseconds. Alternating ensures that other work on the
    /// machine affects all actions equally.
    /// </summary>
    /// <param name="length">The duration of the round.</param>
    /// <param name="actions">The actions to measure.</param>
    public static Task<IReadOnlyList<double>[]> InTurnAsync(TimeSpan length, params Func<Task>[] actions)
        => Task.Run(async () =>
        {
            var times = Array.ConvertAll(actions, _ => new List<double>());
            for (var start = Stopwatch.GetTimestamp(); Stopwatch.GetElapsedTime(start) < length;)
            {
                for (var i = 0; i < actions.Length; i++)
                {
                    var began = Stopwatch.GetTimestamp();
                    await actions[i]();
                    times[i].Add(Stopwatch.GetElapsedTime(began).TotalMilliseconds);
                }
            }
            return Array.ConvertAll<List<double>, IReadOnlyList<double>>(times, static t => t);
        });
}
