using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using static AspireRedis.Coordination.RecurringJobOutcome;
using static AspireRedis.Coordination.Tests.Support.JobScene;

namespace AspireRedis.Coordination.Tests.Features.Jobs;

/// <summary>Checks that a job keeps its pause and its occurrences after a rollback, a failover or the loss of its queue.</summary>
public sealed class JobRecoveryTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    private const string Daily = "0 2 * * *";
    private const string Before = "2082-01-01T01:00Z";

    private static readonly DateTimeOffset s_time = At("2082-01-01T02:00Z");

    [Fact]
    public async Task Job_stays_paused_after_a_release_without_its_schedule()
    {
        await using var scene = new JobScene(redis.ConnectionString, Before);
        var first = await scene.StartAsync(Daily);
        await first.Jobs.PauseAsync(scene.Name);

        var withoutSchedule = await scene.StartAsync(cron: null);
        Assert.Empty(await withoutSchedule.Jobs.ListAsync());
        Assert.False(await withoutSchedule.Jobs.RunNowAsync(scene.Name));
        await withoutSchedule.DisposeAsync();
        await scene.StartAsync(Daily);

        Assert.True(await scene.StatusAsync() is { IsPaused: true, Cron: Daily });
    }

    [Fact]
    public async Task Job_that_is_removed_and_added_again_is_no_longer_paused()
    {
        await using var scene = new JobScene(redis.ConnectionString, Before);
        var jobs = (await scene.StartAsync(cron: null)).Jobs;
        await jobs.SetAsync(scene.Name, "ann", Daily);
        await jobs.PauseAsync(scene.Name, "ann");

        await jobs.RemoveAsync(scene.Name, "ann");
        await jobs.SetAsync(scene.Name, "ann", Daily);

        Assert.Equal(s_time, (await jobs.GetAsync(scene.Name, "ann"))!.NextRun);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Overdue_job_runs_although_the_keys_of_its_queue_were_deleted(bool awaitsRetry)
    {
        await using var scene = new JobScene(redis.ConnectionString, Before)
        {
            Work = (run, _) => awaitsRetry && run == 1 ? throw new IOException("no database") : Task.CompletedTask,
        };
        var instance = await scene.StartAsync(Daily, job => job.RetryDelay = TimeSpan.FromHours(1));
        if (awaitsRetry)
        {
            scene.SetTime(s_time);
            await scene.UntilHistoryAsync(Failed);
        }

        await instance.Client.Database.ScriptEvaluateAsync(
            "redis.call('DEL', unpack(redis.call('KEYS', ARGV[1])))", values: [$"*{JobDefinition.StreamOf(scene.Name)}*"]);
        scene.SetTime(s_time.AddHours(2));

        await scene.UntilHistoryAsync(awaitsRetry ? [Failed, Succeeded] : [Succeeded]);
        Assert.Equal(awaitsRetry ? [s_time, s_time] : [s_time], scene.Occurrences);
    }

    [Fact]
    public async Task Job_keeps_its_event_if_a_failover_undoes_the_removal_of_the_job()
    {
        var storage = DispatchProxy.Create<IStorage, FormerPrimary>();
        var former = (FormerPrimary)storage;
        await using var own = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0 });
        await using var scene = new JobScene(own.ConnectionString, Before)
        {
            Configure = app => app.Configure(options => options.Durability = Durability.Replica).Services.Decorate<IStorage>(inner =>
            {
                former.Successor = inner;
                return storage;
            }),
        };
        var instance = await scene.StartAsync(cron: null);
        await instance.Jobs.SetAsync(scene.Name, "ann", Daily);

        former.ReadsWithoutJob = 1;
        scene.SetTime(s_time);

        await scene.UntilRunsAsync(1);
        Assert.Equal(0, former.ReadsWithoutJob);
        Assert.Equal([s_time], scene.Occurrences);
    }

    /// <summary>Answers a few reads like a primary that has removed the job "ann", and fails before it replicates that.</summary>
    [SuppressMessage("Performance", "CA1852", Justification = "DispatchProxy derives from this class.")]
    internal class FormerPrimary : DispatchProxy
    {
        public IStorage? Successor { get; set; }

        public int ReadsWithoutJob { get; set; }

        protected override object? Invoke(MethodInfo? targetMethod, object?[]? args)
        {
            if (ReadsWithoutJob > 0 && args is [Address address, CancellationToken] && address.Key.EndsWith(":ann", StringComparison.Ordinal))
            {
                ReadsWithoutJob--;
                return Task.FromResult(StoredValue.Missing);
            }

            return targetMethod!.Invoke(Successor, BindingFlags.DoNotWrapExceptions, null, args, null);
        }
    }
}
