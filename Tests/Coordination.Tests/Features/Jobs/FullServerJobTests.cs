using AspireRedis.Harness;
using Microsoft.Extensions.Logging;
using static AspireRedis.Coordination.Tests.Support.JobScene;

namespace AspireRedis.Coordination.Tests.Features.Jobs;

/// <summary>Tests recurring jobs on a server that has reached <c>maxmemory</c>.</summary>
[Trait("Speed", "Fast")]
public sealed class FullServerJobTests
{
    [Fact]
    public async Task Cleanup_job_starts_and_writes_even_when_Redis_is_out_of_memory()
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });
        await using var client = await TestClient.ConnectAsync(own.ConnectionString);
        await client.Database.ExecuteAsync("CONFIG", "SET", "maxmemory", 1);

        await using var instance = await Instance.StartAsync(
            own.ConnectionString, app => app.AddRecurringJob<CleanUp>("clean-up", "0 0 1 1 *", job => job.FreesMemory = true));
        Assert.True(await instance.Jobs.RunNowAsync("clean-up"));

        await Eventually.TrueAsync(
            async () => await instance.Jobs.GetAsync("clean-up") is { History: [{ Outcome: RecurringJobOutcome.Succeeded }] },
            "the run has succeeded");
        Assert.NotNull(await instance.Store.GetAsync<Progress>("final"));
        Assert.NotNull(await instance.Store.GetAsync<Progress>("repeatable"));
        await Assert.ThrowsAsync<TransactionRejectedException>(() => instance.Store.WriteAsync(tx => tx.Set("other", new Progress(3))));
    }

    [Fact]
    public async Task Ordinary_job_waits_until_Redis_has_free_memory()
    {
        await using var own = await OwnServers.StartAsync(new() { Replicas = 0, Sentinels = 0 });
        await using var scene = new JobScene(own.ConnectionString, "2082-01-01T08:30Z");
        var instance = await scene.StartAsync("0 9 * * *");
        await instance.Client.Database.ExecuteAsync("CONFIG", "SET", "maxmemory", 1);

        scene.SetTime(At("2082-01-01T09:00Z"));
        await Eventually.TrueAsync(() => instance.HasLogged(LogLevel.Warning, "OOM"), "Redis has refused the start");
        Assert.Empty(scene.Runs);

        await instance.Client.Database.ExecuteAsync("CONFIG", "SET", "maxmemory", 0);
        await scene.UntilHistoryAsync(RecurringJobOutcome.Succeeded);
    }

    [RedisName("progress")]
    private sealed record Progress(int Step);

    private sealed class CleanUp(IRedisStore store) : IRecurringJob
    {
        public async Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken)
        {
            var options = new RedisTransactionOptions { IsRepeatable = true, Locks = ["clean-up"] };
            await store.WriteAsync(tx => tx.Set("repeatable", new Progress(2)), options, cancellationToken);
            await context.CommitAsync(tx => tx.Set("final", new Progress(1)), cancellationToken);
        }
    }
}
