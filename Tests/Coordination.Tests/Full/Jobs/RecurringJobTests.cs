using AspireRedis.Harness;
using AspireRedis.Puppet.Jobs;
using static AspireRedis.Coordination.Tests.Support.JobScene;

namespace AspireRedis.Coordination.Tests.Full.Jobs;

/// <summary>Tests when a job runs.</summary>
public sealed class RecurringJobTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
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
