using System.Collections.Concurrent;
using System.Diagnostics;
using AspireRedis.Coordination.Tests.Support;
using AspireRedis.Puppet.Jobs;
using AspireRedis.Testing;
using Cronos;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Time.Testing;

namespace AspireRedis.Coordination.Tests.Jobs;

public sealed class RecurringJobTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private const string EachSecond = "* * * * * *";

    private static readonly TimeZoneInfo s_berlin = TimeZoneInfo.FindSystemTimeZoneById("Europe/Berlin");

    [Fact]
    public async Task Each_occurrence_runs_once_although_instances_stop_and_their_clocks_differ()
    {
        var log = new Log();
        Action<RecurringJobOptions> options = job => job.Missed = MissedOccurrences.RunAll;
        var clocks = new[] { 0, 2, -2 }.Select(seconds => new SkewedClock(TimeSpan.FromSeconds(seconds))).ToList();
        var instances = new Queue<Instance>();
        for (var i = 0; i < 6; i++)
        {
            instances.Enqueue(await StartAsync("each-second", log, options, clocks[i % 3]));
            if (i >= 2)
            {
                var runs = log.Runs.Count;
                await Eventually.TrueAsync(() => log.Runs.Count > runs, "the job runs");
                await instances.Dequeue().DisposeAsync();
            }
        }
        await instances.Dequeue().DisposeAsync();
        await instances.Dequeue().DisposeAsync();

        var first = log.Runs.First().Occurrence;
        Assert.Equal(Enumerable.Range(0, log.Runs.Count).Select(n => first.AddSeconds(n)), log.Runs.Select(r => r.Occurrence));
    }

    [Theory]
    [InlineData(2)]
    [InlineData(1)]
    public async Task Next_instance_repeats_an_interrupted_run_only_if_attempts_are_left(int maxAttempts)
    {
        var log = new Log { Run = (run, stopping) => run == 1 ? Task.Delay(Timeout.Infinite, stopping) : Task.CompletedTask };
        Action<RecurringJobOptions> options = job => (job.Missed, job.MaxAttempts, job.RetryDelay, job.Lease.Ttl)
            = (MissedOccurrences.RunAll, maxAttempts, TimeSpan.Zero, TimeSpan.FromSeconds(1));
        await using var crashing = await StartAsync($"interrupted-{maxAttempts}", log, options);
        await Eventually.TrueAsync(() => log.Runs.Count == 1, "the job runs");
        await crashing.CrashAsync();

        await using var next = await StartAsync($"interrupted-{maxAttempts}", log, options);

        await Eventually.TrueAsync(() => log.Runs.Count >= 2, "the other instance runs the job");
        var runs = log.Runs.ToList();
        Assert.Equal(runs[0].Occurrence.AddSeconds(maxAttempts == 1 ? 1 : 0), runs[1].Occurrence);
        Assert.True(runs[1].Token > runs[0].Token);
    }

    [Fact]
    public async Task Run_that_fails_or_takes_too_long_is_repeated()
    {
        var log = new Log
        {
            Run = (run, stopping) => run switch
            {
                1 => throw new InvalidOperationException("the first time"),
                2 => Task.Delay(Timeout.Infinite, stopping),
                _ => Task.CompletedTask,
            },
        };
        Action<RecurringJobOptions> options = job => (job.RetryDelay, job.TimeLimit) = (TimeSpan.Zero, TimeSpan.FromMilliseconds(50));
        using var telemetry = new Telemetry();
        await using var instance = await StartAsync("failing", log, options);

        await Eventually.TrueAsync(() => log.Runs.Count >= 4, "the job runs again");

        var runs = log.Runs.Select(r => r.Occurrence).ToList();
        Assert.Equal((runs[0], runs[0]), (runs[1], runs[2]));
        Assert.True(runs[3] > runs[2]);
        Assert.Equal(["failed", "failed", "succeeded"], telemetry.With("failing").Where(m => m.Name == "redis.job.run.duration").Take(3)
            .Select(m => m.Tags.Single(t => t.Key == "redis.job.outcome").Value));
        var spans = telemetry.Spans.Where(s => s.OperationName == "run failing").Take(3).ToList();
        Assert.Equal([ActivityStatusCode.Error, ActivityStatusCode.Error, ActivityStatusCode.Unset], spans.Select(s => s.Status));
        Assert.All(spans, s => Assert.True(DateTimeOffset.Parse((string)s.GetTagItem("redis.job.next_run")!) > runs[0]));
    }

    [Fact]
    public async Task Job_runs_on_time_although_the_clock_of_an_instance_was_an_hour_ahead()
    {
        var log = new Log();
        await using (await StartAsync("ahead", log, _ => { }, new SkewedClock(TimeSpan.FromHours(1))))
        {
            await Eventually.TrueAsync(() => !log.Runs.IsEmpty, "the job runs");
        }
        var runs = log.Runs.Count;

        await using var next = await StartAsync("ahead", log, _ => { });

        await Eventually.TrueAsync(() => log.Runs.Count > runs, "the job runs on the other instance");
        Assert.All(log.Runs, run => Assert.Equal(DateTimeOffset.UtcNow, run.Occurrence, TimeSpan.FromMinutes(5)));
    }

    [Fact]
    public async Task Run_that_ignores_its_time_limit_is_logged()
    {
        using var lines = new LogLines();
        using var end = new ManualResetEventSlim();
        var log = new Log
        {
            Run = (_, _) =>
            {
                end.Wait(CancellationToken.None);
                return Task.CompletedTask;
            },
        };
        var clock = new FakeTimeProvider(DateTimeOffset.UtcNow);
        await using var instance = await Instance.StartAsync(redis.ConnectionString, app => app
            .AddRecurringJob<Job>("endless", EachSecond, job => job.TimeLimit = TimeSpan.FromSeconds(1))
            .Services.AddSingleton(log).AddSingleton<ILoggerProvider>(lines), clock);
        try
        {
            await Eventually.TrueAsync(() =>
            {
                clock.Advance(TimeSpan.FromSeconds(1));
                return lines.Lines.Any(line => line.Level == LogLevel.Error && line.Text.Contains("endless", StringComparison.Ordinal));
            }, "the run is logged");
        }
        finally
        {
            end.Set();
        }
    }

    [Fact]
    public void Second_job_with_the_same_name_is_rejected()
    {
        var app = new ServiceCollection().AddRedisCoordinationCore()
            .AddRecurringJob<Job>("copied", EachSecond).AddRecurringJob<Job>("other", EachSecond);

        Assert.Throws<ArgumentException>(() => app.AddRecurringJob<Job>("copied", EachSecond));
    }

    [Fact]
    public async Task Paused_job_runs_only_on_request_until_it_is_resumed()
    {
        var log = new Log { Run = (run, _) => run == 2 ? throw new InvalidOperationException("the second time") : Task.CompletedTask };
        var clock = new FakeTimeProvider(DateTimeOffset.Parse("2026-01-01T08:30Z"));
        await using var instance = await Instance.StartAsync(redis.ConnectionString,
            app => app.AddRecurringJob<Job>("paused", "0 9 * * *").Services.AddSingleton(log), clock);
        await Eventually.TrueAsync(() => instance.Client.Database.KeyExistsAsync("job:paused:last"), "the job waits");
        Assert.Equal(new RecurringJobStatus("paused", false, DateTimeOffset.Parse("2026-01-01T09:00Z"), null),
            Assert.Single(await instance.Jobs.ListAsync()));

        Assert.True(await instance.Jobs.PauseAsync("paused"));
        clock.SetUtcNow(DateTimeOffset.Parse("2026-01-01T09:30Z"));
        for (var run = 1; run <= 3; run++)
        {
            Assert.True(await instance.Jobs.RunNowAsync("paused"));
            await UntilAsync(status => log.Runs.Count == run && status.LastRun?.Duration is not null);
            var status = Assert.Single(await instance.Jobs.ListAsync());
            Assert.Equal((true, null, run == 2 ? "the second time" : null), (status.IsPaused, status.NextRun, status.LastRun!.Error));
        }
        Assert.True(await instance.Jobs.ResumeAsync("paused"));
        await UntilAsync(status => log.Runs.Count == 4);

        var missed = DateTimeOffset.Parse("2026-01-01T09:00Z");
        Assert.Equal([false, false, false, true], log.Runs.Select(r => r.Occurrence == missed));
        Assert.False(await instance.Jobs.RunNowAsync("unknown"));

        Task UntilAsync(Func<RecurringJobStatus, bool> condition) => Eventually.TrueAsync(async () =>
        {
            clock.Advance(TimeSpan.FromSeconds(5));
            return condition(Assert.Single(await instance.Jobs.ListAsync()));
        }, "the job runs");
    }

    /// <summary>The time 2:30 does not exist on the day in spring, and exists twice on the day in autumn.</summary>
    [Theory]
    [InlineData("2026-03-29T03:00+02:00", "2026-03-30T02:30+02:00")]
    [InlineData("2026-10-25T02:30+02:00", "2026-10-26T02:30+01:00")]
    public async Task Daily_job_runs_once_a_day_when_daylight_saving_changes(string first, string second)
    {
        var log = new Log();
        foreach (var (time, count) in new[] { (first, 1), (second, 2) })
        {
            // Uses a new instance each day. If the fake clock skipped a day, it would skip renewals of the lease too.
            var clock = new FakeTimeProvider(DateTimeOffset.Parse(time) - TimeSpan.FromMinutes(15));
            await using var instance = await Instance.StartAsync(redis.ConnectionString, app => app
                .AddRecurringJob<Job>($"daily-{first}", "30 2 * * *", job => (job.TimeZone, job.Lease.Ttl) = (s_berlin, LeaseOptions.MaxTtl))
                .Services.AddSingleton(log), clock);
            await Eventually.TrueAsync(() => instance.Client.Database.KeyExistsAsync($"job:daily-{first}:last"), "the job waits");
            await Eventually.TrueAsync(() =>
            {
                clock.Advance(TimeSpan.FromMinutes(1));
                return log.Runs.Count >= count;
            }, $"the job runs at {time}");
        }

        Assert.Equal([first, second], log.Runs.Select(r => r.Occurrence.ToString("yyyy-MM-ddTHH:mmzzz")));
        // Another instance that takes over later on the same day must not repeat the job.
        var schedule = new RecurringJobSchedule("j", CronExpression.Parse("30 2 * * *"), new() { TimeZone = s_berlin });
        Assert.All(Enumerable.Range(0, 20), hours => Assert.Equal(
            DateTimeOffset.Parse(second), schedule.After(DateTimeOffset.Parse(first), DateTimeOffset.Parse(first).AddHours(hours))));
    }

    [Theory]
    [InlineData("2026-03-28T23:00Z")]
    [InlineData("2026-10-24T22:00Z")]
    public async Task Each_occurrence_runs_once_on_changing_instances_when_daylight_saving_changes(string start)
    {
        var log = new Log();
        var clocks = new[] { 0, 2.5, -2.5, 1, -1 }.Select(s => new FakeTimeProvider(DateTimeOffset.Parse(start).AddSeconds(s))).ToList();
        var instances = new Queue<Instance>();
        foreach (var clock in clocks)
        {
            instances.Enqueue(await Instance.StartAsync(redis.ConnectionString, app => app
                .AddRecurringJob<Job>($"often-{start}", "*/20 * * * *", job => (job.TimeZone, job.Missed) = (s_berlin, MissedOccurrences.RunAll))
                .Services.AddSingleton(log), clock));
            await instances.Peek().Client.UntilQueuedAsync($"job:often-{start}", instances.Count - 1);
        }

        for (var hour = 1; hour <= clocks.Count; hour++)
        {
            clocks.ForEach(clock => clock.Advance(TimeSpan.FromHours(1)));
            await Eventually.TrueAsync(() =>
            {
                clocks.ForEach(clock => clock.Advance(TimeSpan.FromSeconds(5)));
                return log.Runs.Count >= 3 * hour;
            }, "the job runs");
            await instances.Dequeue().DisposeAsync();
        }

        var first = DateTimeOffset.Parse(start).AddMinutes(20);
        Assert.Equal(Enumerable.Range(0, log.Runs.Count).Select(n => first.AddMinutes(20 * n)), log.Runs.Select(r => r.Occurrence));
        Assert.Equal(clocks.Count, log.Runs.DistinctBy(r => r.Token).Count());
    }

    [Theory]
    [InlineData(MissedOccurrences.RunLatest, "2026-01-04T02:00Z")]
    [InlineData(MissedOccurrences.RunAll, "2026-01-02T02:00Z")]
    [InlineData(MissedOccurrences.Skip, "2026-01-05T02:00Z")]
    public void Missed_occurrences_run_as_configured(MissedOccurrences missed, string expected)
    {
        var schedule = new RecurringJobSchedule("j", CronExpression.Parse("0 2 * * *"), new() { Missed = missed });
        var (last, now) = (DateTimeOffset.Parse("2026-01-01T02:00Z"), DateTimeOffset.Parse("2026-01-04T08:00Z"));

        Assert.Equal(DateTimeOffset.Parse(expected), schedule.After(last, now));
        // If no occurrence was missed, all options give the same result.
        Assert.Equal(DateTimeOffset.Parse("2026-01-02T02:00Z"), schedule.After(last, last.AddHours(1)));
        // The next instance's clock may be behind.
        Assert.Equal(DateTimeOffset.Parse("2026-01-02T02:00Z"), schedule.After(last, last.AddSeconds(-5)));
    }

    private Task<Instance> StartAsync(string name, Log log, Action<RecurringJobOptions> options, TimeProvider? clock = null)
        => Instance.StartAsync(redis.ConnectionString,
            app => app.AddRecurringJob<Job>(name, EachSecond, options).Services.AddSingleton(log), clock);

    /// <summary>Records the runs of the job on all instances.</summary>
    private sealed class Log
    {
        public ConcurrentQueue<(DateTimeOffset Occurrence, long Token)> Runs { get; } = new();

        /// <summary>Gets a function that performs the work for the given run number.</summary>
        public Func<int, CancellationToken, Task> Run { get; init; } = (_, _) => Task.CompletedTask;
    }

    private sealed class Job(Log log, ILease lease) : IRecurringJob
    {
        public Task RunAsync(DateTimeOffset occurrence, CancellationToken cancellationToken)
        {
            log.Runs.Enqueue((occurrence, lease.FencingToken));
            return log.Run(log.Runs.Count, cancellationToken);
        }
    }
}
