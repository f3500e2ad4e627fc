using System.Collections.Concurrent;
using System.Globalization;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.Puppet.StreamWorkers;
using StackExchange.Redis;
using Xunit.Sdk;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

/// <summary>Kills consumers and primaries while events are rescheduled, cancelled and appended to their stream.</summary>
[Trait("Speed", "Long")]
public sealed class ScheduledEventKillTests
{
    private const int Events = 10_000;
    private const int Cancelled = 1000;
    private const int Moved = 500;
    private static readonly TestTopic<WorkItem> s_topic = new("{scheduled}");

    [Fact]
    public async Task Scheduled_events_arrive_once_and_never_early_despite_killed_processes()
    {
        await using var servers = await OwnServers.StartAsync(new RedisTopologyOptions());
        await using var client = await TestClient.ConnectAsync(servers.ConnectionString);
        var random = Random.Shared;
        var start = DateTimeOffset.UtcNow;
        // The first events have the latest due times, so that there is time to cancel or move them.
        var due = Enumerable.Range(0, Events).ToDictionary(
            n => n, n => start.AddSeconds(n < Cancelled + Moved ? 70 : 30).AddMilliseconds(random.Next(40_000)));
        using var bound = new CancellationTokenSource(TimeSpan.FromMinutes(4));
        await Parallel.ForEachAsync(due, new ParallelOptions { MaxDegreeOfParallelism = 100, CancellationToken = bound.Token },
            async (e, token) => await ScheduleAsync(client, e.Key, e.Value, token));
        Assert.True(DateTimeOffset.UtcNow < due.Values.Min(), "The machine is too slow to schedule all events before the first one is due.");

        using var stopping = new CancellationTokenSource();
        var killingConsumers = KillConsumersAsync(servers.ConnectionString, stopping.Token);
        var killingPrimaries = KillPrimariesAsync(servers, start);
        var late = new ConcurrentBag<int>();
        var expected = new ConcurrentDictionary<int, DateTimeOffset>(due);
        await Parallel.ForEachAsync(
            Enumerable.Range(0, Cancelled + Moved),
            new ParallelOptions { MaxDegreeOfParallelism = Cancelled + Moved, CancellationToken = bound.Token },
            async (n, token) =>
            {
                // Spreads the changes, so that some of them happen while there is no primary.
                await Task.Delay(random.Next(40_000), token);
                var moved = due[n].AddSeconds(10);
                await (n < Cancelled ? CancelAsync(client, n, token) : ScheduleAsync(client, n, moved, token));
                if (DateTimeOffset.UtcNow > due[n])
                {
                    late.Add(n);
                }
                if (n < Cancelled)
                {
                    expected.TryRemove(n, out _);
                }
                else
                {
                    expected[n] = moved;
                }
            });
        await killingPrimaries.WaitAsync(bound.Token);
        await Eventually.TrueAsync(
            async () => await client.Database.SortedSetLengthAsync(StreamKeys.ScheduleOf(s_topic.Key)[0]) == 0, "all events are appended",
            TimeSpan.FromMinutes(2));
        await stopping.CancelAsync();
        await killingConsumers;

        // If an event was changed after its due time, it may have arrived before the change.
        Assert.InRange(late.Count, 0, (Cancelled + Moved) / 10);
        Check((await ArrivedAsync(client)).Where(e => !late.Contains(e.Number)), expected.ExceptBy(late, e => e.Key).ToDictionary());
    }

    /// <summary>Checks that the test above would find a mistake that is common in other implementations.</summary>
    [Fact]
    public async Task Test_detects_duplicates_when_publishing_a_scheduled_event_is_not_atomic()
    {
        await using var servers = await OwnServers.StartAsync();
        await using var client = await TestClient.ConnectAsync(servers.ConnectionString);
        var due = Enumerable.Range(0, 20).ToDictionary(n => n, _ => DateTimeOffset.UtcNow);
        foreach (var (number, time) in due)
        {
            await client.StoreOf(s_topic).WriteAsync(tx => tx.Schedule(new WorkItem(number), time, Id(number)));
        }

        await AppendInTwoStepsAsync(crashAfter: 10);
        await AppendInTwoStepsAsync(crashAfter: 20);

        var failure = Assert.ThrowsAny<XunitException>(() => Check(ArrivedAsync(client).Result, due));
        Assert.Contains("twice", failure.Message, StringComparison.Ordinal);

        async Task AppendInTwoStepsAsync(int crashAfter)
        {
            var times = StreamKeys.ScheduleOf(s_topic.Key)[0];
            foreach (var id in (await client.Database.SortedSetRangeByScoreAsync(times)).Take(crashAfter))
            {
                await client.Database.StreamAddAsync(s_topic.Key, "number", id.ToString().Split('-')[^1]);
                if (--crashAfter > 0)
                {
                    await client.Database.SortedSetRemoveAsync(times, id);
                }
            }
        }
    }

    private static string Id(int number) => string.Create(CultureInfo.InvariantCulture, $"event-{number}");

    private static Task ScheduleAsync(TestClient client, int number, DateTimeOffset due, CancellationToken token)
        => WriteAsync(client, tx => tx.Schedule(new WorkItem(number), due, Id(number)), token);

    private static Task CancelAsync(TestClient client, int number, CancellationToken token)
        => WriteAsync(client, tx => tx.CancelScheduled<WorkItem>(Id(number)), token);

    /// <summary>Repeats a write until a replica has it. Timers have keys, so a repetition is harmless.</summary>
    private static async Task WriteAsync(TestClient client, Action<IRedisTransaction> write, CancellationToken token)
    {
        while (true)
        {
            try
            {
                await client.StoreOf(s_topic).WriteAsync(write, new() { Durability = Durability.Replica }, token);
                return;
            }
            catch (Exception e) when (e is RedisException or TimeoutException or NotDurableException)
            {
                await Task.Delay(50, token);
            }
        }
    }

    private static async Task KillConsumersAsync(string connectionString, CancellationToken stopping)
    {
        var consumers = new Queue<ServiceProcess>();
        try
        {
            for (var life = 0; !stopping.IsCancellationRequested; life++)
            {
                consumers.Enqueue(PuppetProcess.Start(
                    "stream-worker", ["state", connectionString, s_topic.Key, "-", nameof(CrashPoint.None), "1"]));
                if (consumers.Count > 3)
                {
                    await using var oldest = consumers.Dequeue();
                    oldest.Kill();
                }
                await Task.Delay(TimeSpan.FromSeconds(4), stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }
        finally
        {
            foreach (var consumer in consumers)
            {
                await consumer.DisposeAsync();
            }
        }
    }

    /// <summary>Kills the primary while events are changed, and the next one while events are due. Each one returns as a replica.</summary>
    private static async Task KillPrimariesAsync(OwnServers servers, DateTimeOffset start)
    {
        foreach (var seconds in (int[])[25, 55])
        {
            var wait = start.AddSeconds(seconds) - DateTimeOffset.UtcNow;
            await Task.Delay(wait > TimeSpan.Zero ? wait : TimeSpan.Zero);
            var primary = await servers.Redis.CurrentPrimaryAsync();
            servers.Redis[primary].Kill();
            await servers.Redis.WaitForPrimaryOtherThanAsync(primary);
            await servers.Redis[primary].StartAsync();
        }
    }

    private static async Task<List<(int Number, DateTimeOffset At)>> ArrivedAsync(TestClient client)
        => (await client.Database.StreamRangeAsync(s_topic.Key)).Select(entry => (
            (int)entry["number"],
            DateTimeOffset.FromUnixTimeMilliseconds(long.Parse(((string)entry.Id!).Split('-')[0], CultureInfo.InvariantCulture)))).ToList();

    private static void Check(IEnumerable<(int Number, DateTimeOffset At)> arrived, Dictionary<int, DateTimeOffset> due)
    {
        var times = arrived.ToLookup(e => e.Number, e => e.At);
        Assert.False(times.Any(e => e.Count() > 1), "An event has arrived twice.");
        Assert.Equal(due.Keys.Order(), times.Select(e => e.Key).Order());
        // Due times are precise to one millisecond.
        Assert.All(times, e => Assert.True(
            e.Single().ToUnixTimeMilliseconds() >= due[e.Key].ToUnixTimeMilliseconds(), $"Event {e.Key} has arrived early."));
    }
}
