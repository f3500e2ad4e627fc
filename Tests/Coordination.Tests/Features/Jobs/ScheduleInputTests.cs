using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Time.Testing;
using static AspireRedis.Coordination.Tests.Support.JobScene;

namespace AspireRedis.Coordination.Tests.Features.Jobs;

/// <summary>Tests schedules that come from other tools, or that were stored on another system.</summary>
public sealed class ScheduleInputTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private const string Daily = "0 2 * * *";
    private const string Before = "2082-01-01T01:59:59Z";
    private const string Vanished = "Europe/Atlantis";

    [Theory]
    [InlineData("0 2 * * ? *", "'?' in a field that is not a day")]
    [InlineData("0 2 ? * 2 *", "'?' in a field that is not a day")]
    [InlineData("0 2 * ? *", "'?' in a field that is not a day")]
    [InlineData("0 0 2 * * ? *", "seven fields")]
    [InlineData("0 2 13 * FRI", "both a day of the month and a day of the week")]
    [InlineData(" 0 0  2 */2 * 1-5 ", "both a day of the month and a day of the week")]
    [InlineData("0 0 2 ? * 2", "a weekday as a number")]
    [InlineData("0 0 2 ? * 2-6", "a weekday as a number")]
    [InlineData("0 0 2 ? * MON,6", "a weekday as a number")]
    [InlineData("0 0 2 ? * 6#1", "a weekday as a number")]
    [InlineData("0 0 2 ? * 6L", "a weekday as a number")]
    public async Task Expression_that_other_tools_read_differently_is_refused_with_forms_that_work(string cron, string cause)
    {
        await using var scene = new JobScene(redis.ConnectionString, Before);
        var jobs = (await scene.StartAsync(cron: null)).Jobs;

        var declared = Assert.Throws<FormatException>(
            () => new ServiceCollection().AddRedisCoordinationCore().AddRecurringJob<Job>("report", cron));
        var set = await Assert.ThrowsAsync<FormatException>(() => jobs.SetAsync(scene.Name, "ann", cron));

        Assert.Equal(declared.Message, set.Message);
        Assert.Contains(cause, set.Message, StringComparison.Ordinal);
        var examples = set.Message.Split('\'').Where(part => part != cron && part.StartsWith("0 ", StringComparison.Ordinal)).ToList();
        Assert.NotEmpty(examples);
        examples.ForEach(example => CronSchedule.Check(example, "UTC"));
    }

    [Theory]
    [InlineData("0 0 2 ? * MON-FRI")]
    [InlineData("0 0 2 13 * ?")]
    [InlineData("0 2 ? * FRI")]
    [InlineData(" @daily ")]
    [InlineData("@daily\r\n")]
    [InlineData("\n0 2 * * *\r")]
    [InlineData("0 0 2 ? * FRI#1")]
    [InlineData("0 0 2 * * 1-5")]
    [InlineData("0 2 ? * 5")]
    public void Expression_with_one_kind_of_day_is_accepted(string cron) => Assert.Null(Record.Exception(() => CronSchedule.Check(cron, "UTC")));

    [Fact]
    public async Task White_space_around_an_expression_is_not_stored()
    {
        await using var scene = new JobScene(redis.ConnectionString, Before);
        var jobs = (await scene.StartAsync(cron: null)).Jobs;

        await jobs.SetAsync(scene.Name, "ann", $" {Daily}\r\n");

        var job = await jobs.GetAsync(scene.Name, "ann");
        Assert.Equal(Daily, job!.Cron);
        Assert.Equal(At("2082-01-01T02:00Z"), job.NextRun);
    }

    [Fact]
    public async Task Stored_expression_that_is_now_refused_keeps_its_meaning()
    {
        await using var scene = new JobScene(redis.ConnectionString, Before);
        var instance = await scene.StartAsync(cron: null);
        await instance.Jobs.SetAsync(scene.Name, "ann", Daily);
        await EditAsync(instance, $"{scene.Name}:ann", state => state.Cron = "0 2 1 * THU");

        scene.SetTime(At("2082-01-01T02:00Z"));

        await scene.UntilRunsAsync(1);
        Assert.Equal(At("2082-10-01T02:00Z"), (await instance.Jobs.GetAsync(scene.Name, "ann"))!.NextRun);
    }

    [Fact]
    public async Task Job_whose_time_zone_has_vanished_raises_the_alarm_and_can_be_repaired()
    {
        await using var scene = new JobScene(redis.ConnectionString, Before);
        var instance = await scene.StartAsync(cron: null);
        var jobs = instance.Jobs;
        await jobs.SetAsync(scene.Name, "other", Daily);
        foreach (var tenant in new[] { "corrected", "paused", "removed" })
        {
            await jobs.SetAsync(scene.Name, tenant, Daily);
            await EditAsync(instance, $"{scene.Name}:{tenant}", state => state.TimeZone = Vanished);
        }

        scene.SetTime(At("2082-01-01T02:00Z"));

        await Eventually.TrueAsync(
            async () => (await ListAsync()).All(job => job.History is [{ Outcome: not RecurringJobOutcome.Running }]),
            "each job has been due");
        await Eventually.TrueAsync(instance.IsDegradedAsync, "the health is degraded");
        await Eventually.TrueAsync(() => instance.HasLogged(LogLevel.Error, $"no time zone '{Vanished}'"), "the log has the cause");
        Assert.Equal(["other"], scene.Runs.Select(run => run.Argument));
        Assert.Equal(["other"], (await ListAsync()).Where(job => job.NextRun is not null).Select(job => job.Argument));

        Assert.True(await jobs.PauseAsync(scene.Name, "paused"));
        Assert.True(await jobs.RemoveAsync(scene.Name, "removed"));
        await jobs.SetAsync(scene.Name, "corrected", Daily, TimeZoneInfo.Utc);
        scene.SetTime(At("2082-01-02T02:00Z"));

        await scene.UntilRunsAsync(3);
        await Eventually.TrueAsync(async () => !await instance.IsDegradedAsync(), "the health recovers");
        Assert.Equal(["corrected", "other", "other"], scene.Runs.Select(run => run.Argument).Order());

        async Task<IReadOnlyList<RecurringJobStatus>> ListAsync() => (await jobs.ListByNameAsync(scene.Name))!.Items;
    }

    [Fact]
    public async Task Release_corrects_the_vanished_time_zone_of_a_declared_job()
    {
        await using var scene = new JobScene(redis.ConnectionString, Before);
        var old = await scene.StartAsync(Daily);
        await EditAsync(old, scene.Name, state => state.TimeZone = Vanished);
        await old.DisposeAsync();

        var instance = await scene.StartAsync(Daily);
        await Eventually.TrueAsync(async () => (await scene.StatusAsync()).TimeZone == "UTC", "the zone is corrected");
        scene.SetTime(At("2082-01-01T02:00Z"));

        await scene.UntilHistoryAsync(RecurringJobOutcome.Succeeded);
        Assert.False(await instance.IsDegradedAsync());
    }

    [Fact]
    public async Task Job_continues_by_itself_on_an_instance_that_has_its_time_zone()
    {
        var clock = new FakeTimeProvider(DateTimeOffset.UtcNow);
        await using var scene = new JobScene(redis.ConnectionString, Before);
        var instance = await scene.StartAsync(cron: null, clock: clock);
        await instance.Jobs.SetAsync(scene.Name, "ann", Daily);
        await EditAsync(instance, $"{scene.Name}:ann", state => state.TimeZone = Vanished);
        scene.SetTime(At("2082-01-01T02:00Z"));
        await Eventually.TrueAsync(instance.IsDegradedAsync, "the health is degraded");

        await EditAsync(instance, $"{scene.Name}:ann", state => state.TimeZone = "UTC");

        await Eventually.TrueAsync(async () =>
        {
            clock.Advance(TimeSpan.FromMilliseconds(500));
            return !scene.Runs.IsEmpty && !await instance.IsDegradedAsync();
        }, "the job has run");
        Assert.Equal([At("2082-01-01T02:00Z")], scene.Occurrences);
    }

    /// <summary>Changes only the record of a job, so that it looks as if another release or system had stored it.</summary>
    private static Task EditAsync(Instance instance, string id, Action<RecurringJobState> edit) => instance.Store.TransactAsync(async tx =>
    {
        var state = (await tx.GetAsync<RecurringJobState>(id))!;
        edit(state);
        tx.Set(id, state);
    });
}
