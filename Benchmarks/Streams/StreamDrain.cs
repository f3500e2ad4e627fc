using System.Diagnostics;
using AspireRedis.Coordination;
using StackExchange.Redis;

namespace AspireRedis.Benchmarks.Streams;

/// <summary>
/// Measures how quickly one process handles a backlog with a handler that does nothing. Alternates with a bare loop of <c>XREADGROUP COUNT
/// 100</c> and <c>XACK</c> for comparison. Each round uses a new consumer group for the same entries.
/// </summary>
internal static class StreamDrain
{
    public const string Key = "{backlog}";
    private const int Batch = 100;
    private const int FillChunk = 5000;
    private static readonly TimeSpan s_bound = TimeSpan.FromMinutes(5);
    private static readonly RedisScript s_fill = RedisScript.Load(typeof(StreamDrain), "fill");

    public static async Task<DrainResult> RunAsync(string connectionString, int backlog, int rounds, int orderingKeys = 0)
    {
        await using var client = await StreamClient.ConnectAsync(connectionString);
        await FillAsync(client, backlog, orderingKeys);
        var ours = new List<double>();
        var bare = new List<double>();
        // The first round is a warm-up and does not count.
        for (var round = 0; round <= rounds; round++)
        {
            var bareRate = await RateAsync(client, backlog, () => BareAsync(client, backlog, $"bare-{round}"), $"bare-{round}");
            var ourRate = await RateAsync(client, backlog, () => OursAsync(client, backlog, $"ours-{round}"), $"ours-{round}");
            Console.WriteLine($"  drain of {backlog:N0}: ours {ourRate:N0}/s, bare loop {bareRate:N0}/s{(round == 0 ? " (warm-up)" : "")}");
            if (round > 0)
            {
                ours.Add(ourRate);
                bare.Add(bareRate);
            }
        }
        await client.Database.KeyDeleteAsync(Key);
        return new DrainResult(Statistics.Median(ours), Statistics.Median(bare), Statistics.Median(ours.Zip(bare, (o, b) => o / b)));
    }

    public static async Task FillAsync(StreamClient client, int backlog, int orderingKeys)
    {
        await client.EventsOf(Key).PublishAsync(BenchmarkEvent.Now(0));
        RedisValue[] fields =
            [.. (await client.Database.StreamRangeAsync(Key))[0].Values.SelectMany(field => new[] { field.Name, field.Value })];
        await client.Database.KeyDeleteAsync(Key);
        if (fields[0] != StreamFields.EventId)
        {
            throw new InvalidOperationException("The script that fills the backlog expects the event ID in the first field.");
        }
        for (var first = 0; first < backlog; first += FillChunk)
        {
            await client.Deployment.EvaluateAsync(s_fill, [Key], [first, Math.Min(FillChunk, backlog - first), orderingKeys, .. fields]);
        }
    }

    /// <summary>Returns the number of entries per second. Checks that no unread or pending entries are left.</summary>
    private static async Task<double> RateAsync(StreamClient client, int backlog, Func<Task<TimeSpan>> drain, string group)
    {
        await client.Database.StreamCreateConsumerGroupAsync(Key, group, "0");
        GC.Collect();
        var took = await drain();
        var state = (await client.Database.StreamGroupInfoAsync(Key)).Single(g => g.Name == group);
        if (state.PendingMessageCount != 0 || state.Lag != 0)
        {
            throw new InvalidOperationException($"{group} left {state.PendingMessageCount} entries pending and {state.Lag} unread.");
        }
        await client.Database.StreamDeleteConsumerGroupAsync(Key, group);
        return backlog / took.TotalSeconds;
    }

    private static async Task<TimeSpan> BareAsync(StreamClient client, int backlog, string group)
    {
        var database = client.Database;
        var start = Stopwatch.GetTimestamp();
        for (var seen = 0; seen < backlog;)
        {
            var entries = await database.StreamReadGroupAsync(Key, group, "bare", ">", Batch);
            await database.StreamAcknowledgeAsync(Key, group, [.. entries.Select(e => e.Id)]);
            seen += entries.Length;
        }
        return Stopwatch.GetElapsedTime(start);
    }

    private static async Task<TimeSpan> OursAsync(StreamClient client, int backlog, string group)
    {
        using var stopping = new CancellationTokenSource();
        var handled = 0;
        var all = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var start = Stopwatch.GetTimestamp();
        var consuming = client.ConsumeAsync(Key, group, _ =>
        {
            if (Interlocked.Increment(ref handled) == backlog)
            {
                all.TrySetResult();
            }
        }, stopping.Token);
        try
        {
            await all.Task.WaitAsync(s_bound);
            // Waits for the last acknowledgements.
            while ((await client.Database.StreamPendingAsync(Key, group)).PendingMessageCount > 0)
            {
                await Task.Delay(1);
            }
            return Stopwatch.GetElapsedTime(start);
        }
        finally
        {
            await stopping.CancelAsync();
            await consuming;
        }
    }
}

/// <summary>The entries per second with the library and with bare commands, and the median of their ratio in all rounds.</summary>
internal sealed record DrainResult(double Ours, double Bare, double Ratio);
