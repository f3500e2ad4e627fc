using System.Globalization;
using AspireRedis.Harness;
using AspireRedis.Puppet.Jobs;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using static AspireRedis.Coordination.RecurringJobOutcome;
using static AspireRedis.Coordination.Tests.Support.JobScene;

namespace AspireRedis.Coordination.Tests.Features.Jobs;

/// <summary>Tests when a job runs.</summary>
public sealed class RecurringJobTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private static readonly TimeZoneInfo s_berlin = TimeZoneInfo.FindSystemTimeZoneById("Europe/Berlin");

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Paused_job_runs_only_on_request_until_it_is_resumed()
    {
        await using var scene = new JobScene(redis.ConnectionString, "2082-01-01T08:30Z")
        {
            Work = (run, _) => run == 2 ? throw new InvalidOperationException("the second time") : Task.CompletedTask,
        };
        var jobs = (await scene.StartAsync("0 9 * * *")).Jobs;
        var status = Assert.Single(await jobs.ListAsync());
        Assert.Equal((scene.Name, false, At("2082-01-01T09:00Z"), 0), (status.Name, status.IsPaused, status.NextRun, status.History.Count));

        Assert.True(await jobs.PauseAsync(scene.Name));
        scene.SetTime(At("2082-01-01T09:30Z"));
        RecurringJobOutcome[] outcomes = [Succeeded, GivenUp, Succeeded, Succeeded];
        for (var run = 1; run <= 3; run++)
        {
            Assert.True(await jobs.RunNowAsync(scene.Name));
            await scene.UntilHistoryAsync(outcomes[..run]);
            status = await scene.StatusAsync();
            Assert.Equal((true, null, run == 2 ? "InvalidOperationException: the second time" : null), (status.IsPaused, status.NextRun, status.History[0].Error));
        }
        Assert.True(await jobs.ResumeAsync(scene.Name));
        await scene.UntilHistoryAsync(outcomes);

        Assert.Equal([scene.Now, scene.Now, scene.Now, At("2082-01-01T09:00Z")], scene.Occurrences);
        Assert.False(await jobs.RunNowAsync("unknown"));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Failure_is_recorded_when_shortening_its_message_splits_a_character()
    {
        var start = new string('x', 499);
        await using var scene = new JobScene(redis.ConnectionString, "2082-01-01T08:30Z")
        {
            Work = (_, _) => throw new InvalidOperationException($"{start}😀"),
        };
        var jobs = (await scene.StartAsync("0 9 * * *")).Jobs;
        await jobs.PauseAsync(scene.Name);

        await jobs.RunNowAsync(scene.Name);

        await scene.UntilHistoryAsync([GivenUp]);
        Assert.Equal($"InvalidOperationException: {start}\uFFFD", (await scene.StatusAsync()).History[0].Error);
    }

    /// <summary>The time 2:30 does not exist on the day in spring, and exists twice on the day in autumn.</summary>
    [Theory]
    [Trait("Speed", "Fast")]
    [InlineData("2082-03-29T03:00+02:00", "2082-03-30T02:30+02:00")]
    [InlineData("2082-10-25T02:30+02:00", "2082-10-26T02:30+01:00")]
    public async Task Daily_job_runs_once_a_day_when_daylight_saving_changes(string first, string second)
    {
        await using var scene = new JobScene(redis.ConnectionString, $"{At(first).AddMinutes(-15):O}");
        foreach (var (time, runs) in new[] { (first, 1), (second, 2) })
        {
            // No instance is running at the time itself.
            await (await scene.StartAsync("30 2 * * *", job => job.TimeZone = s_berlin)).DisposeAsync();
            scene.SetTime(At(time).AddSeconds(10));
            await using var late = await scene.StartAsync("30 2 * * *", job => job.TimeZone = s_berlin);
            await scene.UntilHistoryAsync([.. Enumerable.Repeat(Succeeded, runs)]);
            Assert.Equal(runs == 1 ? At(second) : At(second).AddDays(1), (await scene.StatusAsync()).NextRun);
        }

        Assert.Equal([first, second], scene.Occurrences.Select(time => time.ToString("yyyy-MM-ddTHH:mmzzz", CultureInfo.InvariantCulture)));
    }

    [Theory]
    [Trait("Speed", "Fast")]
    [InlineData("2082-03-28T23:00Z")]
    [InlineData("2082-10-24T22:00Z")]
    public async Task Job_runs_once_per_scheduled_time_across_instances_when_daylight_saving_changes(string start)
    {
        await using var scene = new JobScene(redis.ConnectionString, start);
        var older = await StartAsync();
        for (var hour = 1; hour <= 5; hour++)
        {
            var newer = await StartAsync();
            scene.SetTime(At(start).AddHours(hour));
            await scene.UntilRunsAsync(3 * hour);
            await older.DisposeAsync();
            older = newer;
        }

        Assert.Equal(Enumerable.Range(1, 15).Select(n => At(start).AddMinutes(20 * n)), scene.Occurrences);

        Task<Instance> StartAsync() => scene.StartAsync("*/20 * * * *", job => (job.TimeZone, job.Missed) = (s_berlin, MissedOccurrences.RunAll));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Changed_schedule_applies_to_all_instances_and_only_to_later_times()
    {
        await using var scene = new JobScene(redis.ConnectionString, "2082-01-01T01:59:59Z");
        await scene.StartAsync("0 0 2 * * *");
        scene.SetTime(At("2082-01-01T02:00:04Z"));
        await scene.UntilHistoryAsync(Succeeded);

        // The time of the new schedule is over too. Only the old instance remains to follow it.
        await (await scene.StartAsync("2,8 0 2 * * *")).DisposeAsync();

        Assert.Equal(At("2082-01-01T02:00:08Z"), (await scene.StatusAsync()).NextRun);
        scene.SetTime(At("2082-01-01T02:00:08Z"));
        await scene.UntilHistoryAsync(Succeeded, Succeeded);
        Assert.Equal([At("2082-01-01T02:00:00Z"), At("2082-01-01T02:00:08Z")], scene.Occurrences);
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Previous_schedule_is_restored_after_a_deployment_rollback()
    {
        await using var scene = new JobScene(redis.ConnectionString, "2082-01-01T12:00Z");
        var old = await scene.StartAsync("0 2 * * *");
        await (await scene.StartAsync("0 3 * * *")).DisposeAsync();

        scene.SetTime(scene.Now.AddSeconds(26));
        await old.CheckJobsAsync();

        await Eventually.TrueAsync(
            async () => (await old.Store.GetAsync<RecurringJobState>(scene.Name))!.NextRun() == At("2082-01-02T02:00Z"), "the schedule returns");
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Job_run_that_a_schedule_change_skips_is_reported()
    {
        await using var scene = new JobScene(redis.ConnectionString, "2082-01-01T01:59Z");
        await (await scene.StartAsync("0 2 * * *")).DisposeAsync();
        scene.SetTime(At("2082-01-01T02:01Z"));

        var next = await scene.StartAsync("0 1 * * *");

        await Eventually.TrueAsync(next.IsDegradedAsync, "the health is degraded");
        Assert.True(next.HasLogged(LogLevel.Warning, "because the schedule was changed"));
        Assert.Equal((At("2082-01-01T02:00Z"), Skipped), (await scene.StatusAsync()).History.Select(r => (r.Occurrence, r.Outcome)).Single());
        Assert.Empty(scene.Runs);
    }

    [Theory]
    [Trait("Speed", "Fast")]
    [InlineData("@daily", "2082-01-02T00:00Z")]
    [InlineData("@every_second", "2082-01-01T12:00:01Z")]
    [InlineData("0 0 2 ? * MON-FRI", "2082-01-02T02:00Z")]
    [InlineData("0 2 L * *", "2082-01-31T02:00Z")]
    [InlineData("0 2 * * 5#3", "2082-01-16T02:00Z")]
    [InlineData("0 0 31 2 *", null)]
    public void Cron_syntax_of_the_Cronos_library_is_accepted(string cron, string? next)
        => Assert.Equal(next is null ? null : At(next), new CronSchedule(cron, "UTC", "report").Next(At("2082-01-01T12:00Z")));

    [Fact]
    [Trait("Speed", "Fast")]
    public void Hashed_cron_field_spreads_jobs_and_gives_each_job_a_stable_time()
    {
        new ServiceCollection().AddRedisCoordinationCore().AddRecurringJob<Job>("report", "H 2 * * *");

        Assert.Equal(Times(), Times());
        Assert.All(Times(), time => Assert.Equal(2, time.Hour));
        Assert.InRange(Times().Distinct().Count(), 30, 60);

        static List<DateTimeOffset> Times() => [.. Enumerable.Range(0, 100)
            .Select(tenant => new CronSchedule("H 2 * * *", "UTC", $"report:{tenant}").Next(At("2082-01-01T12:00Z"))!.Value)];
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public void Invalid_job_is_rejected_when_it_is_added()
    {
        var app = new ServiceCollection().AddRedisCoordinationCore()
            .AddRecurringJob<Job>("copied", EachSecond).AddRecurringJob<Job>("other", EachSecond);

        Assert.Throws<ArgumentException>(() => app.AddRecurringJob<Job>("copied", EachSecond));
        Assert.Throws<ArgumentException>(() => app.AddRecurringJob<Job>("a:b", EachSecond));
        Assert.ThrowsAny<FormatException>(() => app.AddRecurringJob<Job>("a", "61 * * * *"));
        Assert.Throws<ArgumentOutOfRangeException>("MaxConcurrency", () => app.AddRecurringJob<Job>("a", null, job => job.MaxConcurrency = 0));
    }

    [Fact]
    public async Task Job_runs_once_per_scheduled_time_even_if_instances_stop_and_clocks_differ()
    {
        await using var scene = new JobScene(redis.ConnectionString);
        var clocks = new[] { 0, 2, -2 }.Select(seconds => new SkewedClock(TimeSpan.FromSeconds(seconds))).ToList();
        var instances = new Queue<Instance>();
        for (var i = 0; i < 6; i++)
        {
            instances.Enqueue(await scene.StartAsync(EachSecond, job => job.Missed = MissedOccurrences.RunAll, clocks[i % 3]));
            if (i >= 2)
            {
                await scene.UntilRunsAsync(scene.Runs.Count + 1);
                await instances.Dequeue().DisposeAsync();
            }
        }
        await scene.DisposeAsync();

        Assert.Equal(Enumerable.Range(0, scene.Runs.Count).Select(n => scene.Occurrences[0].AddSeconds(n)), scene.Occurrences);
    }

    [Fact]
    public async Task Job_runs_on_time_even_if_the_clock_of_an_instance_was_an_hour_ahead()
    {
        await using var scene = new JobScene(redis.ConnectionString);
        await using (await scene.StartAsync(EachSecond, clock: new SkewedClock(TimeSpan.FromHours(1))))
        {
            await scene.UntilRunsAsync(1);
        }
        var runs = scene.Runs.Count;

        await scene.StartAsync(EachSecond);

        await scene.UntilRunsAsync(runs + 1);
        Assert.All(scene.Occurrences, occurrence => Assert.Equal(DateTimeOffset.UtcNow, occurrence, TimeSpan.FromMinutes(5)));
    }
}
