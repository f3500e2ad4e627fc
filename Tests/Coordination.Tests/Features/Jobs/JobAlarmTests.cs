using AspireRedis.Harness;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Time.Testing;
using static AspireRedis.Coordination.RecurringJobOutcome;
using static AspireRedis.Coordination.Tests.Support.JobScene;

namespace AspireRedis.Coordination.Tests.Features.Jobs;

/// <summary>Checks that each problem has a log entry, a metric and an effect on the health.</summary>
public sealed class JobAlarmTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private const string Daily = "0 2 * * *";
    private const string Before = "2082-01-01T01:59:59Z";

    private static readonly TimeSpan s_shortDelay = TimeSpan.FromMilliseconds(200);

    [Fact]
    public async Task Job_that_exhausted_its_attempts_is_reported_until_a_run_succeeds()
    {
        using var telemetry = new Telemetry();
        await using var scene = new JobScene(redis.ConnectionString, Before)
        {
            Work = (run, _) => run <= 2 ? throw new IOException("no database") : Task.CompletedTask,
        };
        var instance = await scene.StartAsync(Daily, job => (job.MaxAttempts, job.RetryDelay) = (2, TimeSpan.Zero));

        scene.SetTime(At("2082-01-01T02:00Z"));
        await scene.UntilHistoryAsync(Failed, GivenUp);

        await Eventually.TrueAsync(() => instance.HasLogged(LogLevel.Error, "GivenUp. IOException: no database"), "the occurrence is logged");
        await Eventually.TrueAsync(instance.IsDegradedAsync, "the health is degraded");
        await Eventually.TrueAsync(() => Sum(telemetry, scene, "redis.job.dropped") == 1, "the occurrence is counted");
        await instance.Jobs.RunNowAsync(scene.Name);
        await Eventually.TrueAsync(async () => !await instance.IsDegradedAsync(), "the health recovers");
    }

    [Fact]
    public async Task Job_that_keeps_being_interrupted_raises_an_alarm_until_it_succeeds()
    {
        var isDown = true;
        await using var scene = new JobScene(redis.ConnectionString, Before)
        {
            Work = (_, _) => Volatile.Read(ref isDown) ? throw new RedisUnavailableException(new IOException()) : Task.CompletedTask,
        };
        var instance = await scene.StartAsync(Daily, job => (job.RetryDelay, job.OverdueAfter) = (s_shortDelay, TimeSpan.FromDays(1)));

        scene.SetTime(At("2082-01-01T02:00Z"));
        await Eventually.TrueAsync(
            () => instance.HasRaised(LogLevel.Warning, $"overdue-job:{scene.Name}:Interrupted"), "the alarm is raised");

        Assert.True(await instance.IsDegradedAsync());
        Assert.True(scene.Runs.Count >= 5);
        Volatile.Write(ref isDown, false);
        await Eventually.TrueAsync(async () => !await instance.IsDegradedAsync(), "the health recovers");
    }

    [Fact]
    public async Task Job_set_to_skip_missed_runs_still_runs_after_a_short_delay_but_not_a_long_one()
    {
        using var telemetry = new Telemetry();
        await using var scene = new JobScene(redis.ConnectionString, Before);
        var instance = await scene.StartAsync(Daily, job => job.Missed = MissedOccurrences.Skip);

        scene.SetTime(At("2082-01-01T02:01:00Z"));
        await scene.UntilHistoryAsync(Succeeded);
        scene.SetTime(At("2082-01-02T02:01:01Z"));
        await scene.UntilHistoryAsync(Succeeded, Skipped);

        await Eventually.TrueAsync(() => Sum(telemetry, scene, "redis.job.dropped") == 1, "the occurrence is counted");
        await Eventually.TrueAsync(instance.IsDegradedAsync, "the health is degraded");
        Assert.True(instance.HasLogged(LogLevel.Warning, "were skipped"));
        Assert.Single(scene.Runs);
    }

    [Fact]
    public async Task Endless_run_of_a_paused_job_degrades_health_after_a_day()
    {
        var end = new TaskCompletionSource();
        await using var scene = new JobScene(redis.ConnectionString, Before) { Work = (_, token) => end.Task.WaitAsync(token) };
        var instance = await scene.StartAsync(Daily);
        await instance.Jobs.PauseAsync(scene.Name);
        await instance.Jobs.RunNowAsync(scene.Name);
        await scene.UntilRunsAsync(1);

        scene.SetTime(At("2082-01-02T02:02Z"));

        await Eventually.TrueAsync(instance.IsDegradedAsync, "the health is degraded");
        end.SetResult();
        await scene.UntilHistoryAsync(Succeeded);
        await Eventually.TrueAsync(async () => !await instance.IsDegradedAsync(), "the health recovers");
        Assert.Single(scene.Runs);
    }

    [Fact]
    public async Task Endless_run_makes_the_job_overdue_on_all_instances()
    {
        using var telemetry = new Telemetry();
        var end = new TaskCompletionSource();
        await using var scene = new JobScene(redis.ConnectionString, Before) { Work = (_, token) => end.Task.WaitAsync(token) };
        Instance[] instances = [await scene.StartAsync(Daily), await scene.StartAsync(Daily)];
        scene.SetTime(At("2082-01-01T02:00Z"));
        await scene.UntilRunsAsync(1);
        Assert.False(await instances[0].IsDegradedAsync());

        scene.SetTime(At("2082-01-02T02:01Z"));

        await Eventually.TrueAsync(() => Sum(telemetry, scene, "redis.job.alarms") == 2, "both instances raise an alarm");
        foreach (var instance in instances)
        {
            Assert.Contains(scene.Name, (await instance.HealthAsync()).Description, StringComparison.Ordinal);
            Assert.True(instance.HasLogged(LogLevel.Warning, "overdue"));
        }
        Assert.Single(scene.Runs);
        end.SetResult();
        await Eventually.TrueAsync(() => Sum(telemetry, scene, "redis.job.alarms") == 0, "the alarms end");
    }

    [Fact]
    public async Task Run_that_ignores_its_time_limit_is_reported()
    {
        using var end = new ManualResetEventSlim();
        var clock = new FakeTimeProvider(DateTimeOffset.UtcNow);
        await using var scene = new JobScene(redis.ConnectionString, Before)
        {
            Work = (_, _) =>
            {
                end.Wait(CancellationToken.None);
                return Task.CompletedTask;
            },
        };
        var instance = await scene.StartAsync(Daily, job => job.TimeLimit = TimeSpan.FromSeconds(1), clock);
        scene.SetTime(At("2082-01-01T02:00Z"));
        try
        {
            await scene.UntilRunsAsync(1);
            await Eventually.TrueAsync(() =>
            {
                clock.Advance(TimeSpan.FromSeconds(1));
                return instance.HasRaised(LogLevel.Error, $"ignored-cancellation:{scene.Name}");
            }, "the run is logged");
            Assert.True(await instance.IsDegradedAsync());
        }
        finally
        {
            end.Set();
        }
        await scene.UntilHistoryAsync(Failed);
    }

    [Fact]
    public async Task Two_classes_with_the_same_job_name_are_reported_until_one_is_removed()
    {
        await using var scene = new JobScene(redis.ConnectionString, Before);
        var first = await scene.StartAsync(Daily);
        var reports = new InstanceReports(first.Client.Deployment);
        await Eventually.TrueAsync(
            async () => (await reports.ReadAllAsync(default)).SelectMany(report => report.Jobs).Any(job => job.Name == scene.Name),
            "the first service has reported its job");
        var second = await scene.StartAsync<OtherJob>(Daily);

        scene.SetTime(At("2082-01-01T02:00Z"));

        await Eventually.TrueAsync(() => first.HasRaised(LogLevel.Error, $"job-name:{scene.Name}"), "the first service reports it");
        await Eventually.TrueAsync(() => second.HasLogged(LogLevel.Warning, nameof(OtherJob)), "the second service reports it");
        Assert.True(await first.IsDegradedAsync());
        await scene.UntilHistoryAsync(Succeeded);
        await second.DisposeAsync();
        scene.SetTime(At("2082-01-02T02:00Z"));
        await scene.UntilRunsAsync(2);
        Assert.Equal([1, 0], scene.Runs.Select(run => run.Instance));
        await Eventually.TrueAsync(async () => !await first.IsDegradedAsync(), "the health recovers");
    }

    [Fact]
    public async Task Renamed_class_is_reported_only_if_its_rollout_does_not_end()
    {
        var service = $"jobs-{Guid.NewGuid():N}";
        await using var scene = new JobScene(redis.ConnectionString, Before)
        {
            Configure = app => app.Configure(options => options.ApplicationName = service),
        };
        var clock = new JumpingClock();
        var old = await scene.StartAsync(Daily, clock: clock);
        var renamed = await scene.StartAsync<OtherJob>(Daily);

        await old.CheckJobsAsync();
        await renamed.CheckJobsAsync();

        Assert.False(await old.IsDegradedAsync());
        Assert.False(await renamed.IsDegradedAsync());
        Assert.False(scene.HasLogged("both use the job name"));

        clock.Offset = TimeSpan.FromMinutes(30);
        await old.CheckJobsAsync();
        Assert.True(old.HasRaised(LogLevel.Error, $"job-name:{scene.Name}"));

        clock.Offset = TimeSpan.Zero;
        scene.SetTime(At("2082-01-01T02:00Z"));
        await scene.UntilHistoryAsync(Succeeded);
        Assert.Equal([1], scene.Runs.Select(run => run.Instance));
    }

    private static double Sum(Telemetry telemetry, JobScene scene, string metric)
        => telemetry.With(scene.Name).Where(m => m.Name == metric).Sum(m => m.Value);

    /// <summary>Shifts the timestamps, but not the timers.</summary>
    private sealed class JumpingClock : TimeProvider
    {
        public TimeSpan Offset { get; set; }

        public override long GetTimestamp() => base.GetTimestamp() + (long)(Offset.TotalSeconds * TimestampFrequency);
    }
}
