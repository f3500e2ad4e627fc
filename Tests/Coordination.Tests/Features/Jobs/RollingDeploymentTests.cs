using System.Collections.Concurrent;
using System.Globalization;
using System.Text.RegularExpressions;
using AspireRedis.Harness;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Tests.Features.Jobs;

[Trait("Speed", "Long")]
public sealed partial class RollingDeploymentTests(RedisFixture redis, ITestOutputHelper output) : IClassFixture<RedisFixture>
{
    // The seconds of each minute at which the job is due. In the last schedule, a run is longer than the interval.
    private static readonly int[][] s_schedules = [[0, 30], [10, 40], [25], [5, 20, 35, 50]];

    /// <summary>
    /// One of three instances is replaced every 13 s, and every third new instance brings another schedule. The job takes 20 s. Every
    /// second instance waits only 3 s for it when it stops. The test takes ten minutes, or as long as <c>JOB_MINUTES</c> specifies.
    /// </summary>
    [Fact]
    public async Task Rolling_deployment_never_repeats_or_silently_loses_a_job_run()
    {
        var minutes = double.Parse(Environment.GetEnvironmentVariable("JOB_MINUTES") ?? "10", CultureInfo.InvariantCulture);
        var (finished, running, overlaps) = (new ConcurrentQueue<int>(), 0, 0);
        await using var scene = new JobScene(redis.ConnectionString)
        {
            Work = async (run, token) =>
            {
                Interlocked.Add(ref overlaps, Interlocked.Increment(ref running) - 1);
                try
                {
                    await Task.Delay(TimeSpan.FromSeconds(20), token);
                    finished.Enqueue(run);
                }
                finally
                {
                    Interlocked.Decrement(ref running);
                }
            },
        };
        // The schedule of each instance came into force between two times.
        List<(int[] Seconds, DateTimeOffset From, DateTimeOffset To)> starts = [];
        List<Instance> instances = [];
        List<Task> stops = [];
        using var timer = new PeriodicTimer(TimeSpan.FromSeconds(13));
        for (var n = 0; n < 3 + (minutes * 60 / 13) && (n < 3 || await timer.WaitForNextTickAsync()); n++)
        {
            var (seconds, from) = (s_schedules[n / 3 % s_schedules.Length], DateTimeOffset.UtcNow);
            instances.Add(await scene.StartAsync(
                $"{string.Join(',', seconds)} * * * * *", job => job.ShutdownTimeout = TimeSpan.FromSeconds(n % 2 == 0 ? 20 : 3)));
            starts.Add((seconds, from, DateTimeOffset.UtcNow));
            stops.AddRange(n < 3 ? [] : [instances[n - 3].DisposeAsync().AsTask()]);
        }
        var end = DateTimeOffset.UtcNow;
        await Eventually.TrueAsync(async () => await instances[^1].Store.GetAsync<RecurringJobState>(scene.Name) is { } state
            && (state.Open is null ? state.NextRun() > end : state.Open.Occurrence > end), "all occurrences have ended", TimeSpan.FromMinutes(2));
        await Task.WhenAll([.. stops, scene.DisposeAsync().AsTask()]);

        var done = finished.Select(run => scene.Occurrences[run - 1]).Where(time => time <= end).ToList();
        var reports = instances.SelectMany(instance => instance.Log.Lines).Where(line => line.Level >= LogLevel.Warning).ToList();
        var skipped = reports.Select(line => SkipReport().Match(line.Text)).Where(match => match.Success)
            .Select(match => (First: JobScene.At(match.Groups[1].Value), Last: JobScene.At(match.Groups[2].Value))).ToList();
        var next = starts.Skip(1).Select(start => (start.From, start.To)).Append((From: end, To: end)).ToList();
        var certain = starts.Zip(next).SelectMany(s => Times(s.First.Seconds, s.First.To, s.Second.From)).ToHashSet();
        var possible = starts.Zip(next).SelectMany(s => Times(s.First.Seconds, s.First.From, s.Second.To)).ToHashSet();
        output.WriteLine($"{instances.Count} instances, {certain.Count} to {possible.Count} occurrences, {done.Count} finished, "
            + $"{certain.Count(IsSkipped)} reported as skipped, {scene.Runs.Count - finished.Count} interrupted runs.");
        Assert.Equal(0, overlaps);
        Assert.Equal(done.Distinct(), done);
        Assert.Subset(possible, done.ToHashSet());
        Assert.All(certain, time => Assert.True(done.Contains(time) != IsSkipped(time), $"{time:O} must either finish or be reported."));
        Assert.True(done.Count > certain.Count / 3, "Most occurrences were skipped.");
        Assert.Equal(scene.Runs.Count - finished.Count, reports.Count(line => line.Text.Contains("Interrupted", StringComparison.Ordinal)));

        bool IsSkipped(DateTimeOffset time) => skipped.Exists(range => range.First <= time && time <= range.Last);
    }

    private static IEnumerable<DateTimeOffset> Times(int[] seconds, DateTimeOffset after, DateTimeOffset until)
        => Enumerable.Range(1, (int)(until.ToUnixTimeSeconds() - after.ToUnixTimeSeconds()))
            .Select(n => DateTimeOffset.FromUnixTimeSeconds(after.ToUnixTimeSeconds() + n)).Where(time => seconds.Contains(time.Second));

    [GeneratedRegex(@"of (\S+) has the outcome Skipped\. The occurrences up to (\S+) were")]
    private static partial Regex SkipReport();
}
