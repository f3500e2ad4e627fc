using AspireRedis.Harness;

namespace AspireRedis.Coordination.Tests.Full.Jobs;

/// <summary>Checks jobs that are added at run time.</summary>
public sealed class RunTimeJobTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private const string Start = "2082-01-01T00:00Z";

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
