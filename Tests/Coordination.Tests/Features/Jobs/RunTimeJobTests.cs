using System.Globalization;
using AspireRedis.Harness;
using static AspireRedis.Coordination.Tests.Support.JobScene;

namespace AspireRedis.Coordination.Tests.Features.Jobs;

/// <summary>Checks jobs that are added at run time.</summary>
public sealed class RunTimeJobTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private const string Start = "2082-01-01T00:00Z";

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Job_is_added_changed_and_removed_for_all_instances()
    {
        await using var scene = new JobScene(redis.ConnectionString, Start);
        await using (var api = await scene.StartAsync(cron: null))
        {
            await api.Jobs.SetAsync(scene.Name, "{ann}:fence", "0 2 * * *", TimeZoneInfo.FindSystemTimeZoneById("Europe/Berlin"));
            await api.Jobs.SetAsync(scene.Name, "bob", "0 2 * * *");
            await api.Jobs.SetAsync(scene.Name, "bob", "0 3 * * *");
            await api.Jobs.SetAsync(scene.Name, "eve", "0 1 * * *");
            Assert.True(await api.Jobs.RemoveAsync(scene.Name, "eve"));
            Assert.False(await api.Jobs.RemoveAsync(scene.Name, "eve"));
        }
        var jobs = (await scene.StartAsync(cron: null)).Jobs;

        scene.SetTime(At("2082-01-01T04:00Z"));

        await scene.UntilRunsAsync(2);
        Assert.Equal([("{ann}:fence", "02:00+01:00"), ("bob", "03:00+00:00")],
            scene.Runs.OrderBy(run => run.Occurrence)
                .Select(run => (run.Argument, run.Occurrence.ToString("HH:mmzzz", CultureInfo.InvariantCulture))));
        Assert.Equal(["bob", "{ann}:fence"], (await jobs.ListByNameAsync(scene.Name))!.Items.Select(job => job.Argument));
        Assert.Null(await jobs.GetAsync(scene.Name, "eve"));
        Assert.Empty(await jobs.ListAsync());
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Jobs_that_are_due_together_each_run_once_within_the_concurrency_limit()
    {
        var gate = new TaskCompletionSource();
        await using var scene = new JobScene(redis.ConnectionString, Start) { Work = (_, token) => gate.Task.WaitAsync(token) };
        var jobs = (await scene.StartAsync(null, job => job.MaxConcurrency = 8)).Jobs;
        await scene.StartAsync(null, job => job.MaxConcurrency = 8);
        var tenants = Enumerable.Range(100, 120).Select(tenant => $"{tenant}").ToList();
        await Task.WhenAll(tenants.Select(tenant => jobs.SetAsync(scene.Name, tenant, "0 2 * * *")));

        scene.SetTime(At("2082-01-01T02:00Z"));

        await scene.UntilRunsAsync(16);
        var first = (await jobs.ListByNameAsync(scene.Name))!;
        var second = (await jobs.ListByNameAsync(scene.Name, first.Next))!;
        Assert.Equal(tenants, first.Items.Concat(second.Items).Select(job => job.Argument));
        Assert.Equal([8, 8], scene.Runs.CountBy(run => run.Instance).Select(count => count.Value));
        gate.SetResult();
        await scene.UntilRunsAsync(tenants.Count);
        await scene.DisposeAsync();
        Assert.Equal(tenants, scene.Runs.Select(run => run.Argument).Order(StringComparer.Ordinal));
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Job_history_keeps_the_last_ten_runs()
    {
        await using var scene = new JobScene(redis.ConnectionString, Start);
        await scene.StartAsync("0 * * * *", job => job.Missed = MissedOccurrences.RunAll);

        scene.SetTime(At(Start).AddHours(12));

        await Eventually.HoldsAsync(async () => Assert.Equal(
            Enumerable.Range(3, 10).Reverse().Select(hour => (hour, RecurringJobOutcome.Succeeded)),
            (await scene.StatusAsync()).History.Select(run => (run.Occurrence.Hour, run.Outcome))), "all occurrences have run");
    }

    [Fact]
    [Trait("Speed", "Fast")]
    public async Task Invalid_job_is_rejected()
    {
        await using var scene = new JobScene(redis.ConnectionString, Start);
        var jobs = (await scene.StartAsync(cron: null)).Jobs;
        var custom = TimeZoneInfo.CreateCustomTimeZone("Mars", TimeSpan.Zero, null, null);

        await Assert.ThrowsAsync<ArgumentException>("name", () => jobs.SetAsync("unknown", "ann", EachSecond));
        await Assert.ThrowsAsync<ArgumentException>("argument", () => jobs.SetAsync(scene.Name, "", EachSecond));
        await Assert.ThrowsAsync<ArgumentException>(() => jobs.SetAsync(scene.Name, new('x', 512), EachSecond));
        await Assert.ThrowsAsync<ArgumentException>("timeZone", () => jobs.SetAsync(scene.Name, "ann", EachSecond, custom));
        await Assert.ThrowsAnyAsync<FormatException>(() => jobs.SetAsync(scene.Name, "ann", "61 * * * *"));
        Assert.Empty((await jobs.ListByNameAsync(scene.Name))!.Items);
    }

    [Fact]
    public async Task Removing_a_job_cancels_its_run()
    {
        var cancelled = new TaskCompletionSource();
        await using var scene = new JobScene(redis.ConnectionString, Start)
        {
            Work = (_, token) =>
            {
                token.Register(cancelled.SetResult);
                return cancelled.Task;
            },
        };
        var instance = await scene.StartAsync(cron: null);
        await instance.Jobs.SetAsync(scene.Name, "ann", "0 2 * * *");
        await instance.Jobs.RunNowAsync(scene.Name, "ann");
        await scene.UntilRunsAsync(1);

        await instance.Jobs.RemoveAsync(scene.Name, "ann");

        await cancelled.Task.WaitAsync(Eventually.DefaultBound);
        await instance.DisposeAsync();
        Assert.Empty((await (await scene.StartAsync(cron: null)).Jobs.ListByNameAsync(scene.Name))!.Items);
    }
}
