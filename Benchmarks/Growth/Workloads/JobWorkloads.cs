using AspireRedis.Coordination;
using static AspireRedis.Benchmarks.Growth.Workload;

namespace AspireRedis.Benchmarks.Growth.Workloads;

internal static class JobWorkloads
{
    private const string Job = "report";

    public static Workload[] All { get; } =
    [
        .. Linear("jobs.run", 22, "jobs", RunAsync, Library),
        .. Constant("jobs.list", 120, "jobs", ListAsync, Via.Redis, Via.Memory, Via.Page),
    ];

    public static void Declare(RedisCoordinationBuilder redis) => redis.AddRecurringJob<TenantReport>(Job, cron: null);

    /// <summary>Adds a job for each tenant. Its next occurrence is on a leap day, so it does not run by itself.</summary>
    public static Task AddJobsAsync(Scene scene)
        => Scene.EachAsync(scene.Size, number => scene.Get<IRecurringJobs>().SetAsync(Job, $"tenant-{number}", "0 3 29 2 *"));

    private static async Task RunAsync(Scene scene)
    {
        await scene.StartAsync(Declare);
        await AddJobsAsync(scene);
        var jobs = scene.Get<IRecurringJobs>();
        await scene.Meter.OnceAsync(() => scene.UntilHandledAsync(scene.Size, RunAllAsync));

        Task RunAllAsync() => Scene.EachAsync(scene.Size, number => jobs.RunNowAsync(Job, $"tenant-{number}"));
    }

    private static async Task ListAsync(Scene scene)
    {
        await scene.StartAsync(Declare);
        await AddJobsAsync(scene);
        if (scene.Via == Via.Page)
        {
            await scene.MeasurePageAsync($"jobs?name={Job}");
            return;
        }

        await scene.Meter.RepeatAsync(async () =>
        {
            var page = await scene.Get<IRecurringJobs>().ListByNameAsync(Job);
            Scene.Check(page?.Next is not null);
        });
    }

    private sealed class TenantReport(Tally tally) : IRecurringJob
    {
        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken)
        {
            tally.Add();
            return Task.CompletedTask;
        }
    }
}
