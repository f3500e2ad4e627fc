using AspireRedis.Coordination;
using AspireRedis.Tool;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using static AspireRedis.Benchmarks.Growth.Workload;

namespace AspireRedis.Benchmarks.Growth.Workloads;

/// <summary>Health checks, the overview of the page for operators, and the doctor.</summary>
internal static class OperationWorkloads
{
    private static readonly Via[] s_health = [Via.Redis, Via.Memory, Via.Http, Via.Page];

    public static Workload[] All { get; } =
    [
        .. Linear("health.groups", 4, "groups", scene => CheckGroupsAsync(scene, scene.Size, partitionCount: 3), s_health),
        .. Linear("health.partitions", 5, "partitions", scene => CheckGroupsAsync(scene, groups: 2, scene.Size), s_health),
        .. Constant("health.data", 110, "of each kind", CheckDataAsync, s_health),
        .. Constant("doctor.examine", 420, "records", RunDoctorAsync, Via.Tool),
    ];

    private static void MapHealth(WebApplication app) => app.MapHealthChecks("/health");

    private static Task MeasureHealthAsync(Scene scene) => scene.Via switch
    {
        Via.Page => scene.MeasurePageAsync("overview", list: "streams"),
        Via.Http => scene.Meter.RepeatAsync(() => scene.SendAsync("/health")),
        _ => scene.Meter.RepeatAsync(async () =>
        {
            var report = await scene.Get<HealthCheckService>().CheckHealthAsync();
            Scene.Check(report.Status != HealthStatus.Unhealthy);
        }),
    };

    private static async Task CheckGroupsAsync(Scene scene, int groups, int partitionCount)
    {
        var partitions = new Partitions("notes", partitionCount);
        await scene.StartAsync(Declare, MapHealth);
        var publisher = scene.Get<IEventPublisher>();
        var consumerGroups = scene.Get<IConsumerGroups>();
        await publisher.PublishAsync(new Note(0, Fails: true));
        await scene.UntilAsync(async () =>
        {
            var counted = await scene.Get<IDeadLetters>().CountAsync(Note.Stream);
            return counted.Count == groups;
        });

        // An event waits in each partition. Otherwise, only some of the checks would read, and the others would reuse their reading.
        await consumerGroups.PauseAsync(Note.Stream, "group-0");
        var numbers = Enumerable.Range(0, int.MaxValue).DistinctBy(number => partitions.NumberOf($"{number}")).Take(partitionCount);
        await Task.WhenAll(numbers.Select(number => publisher.PublishAsync(new Note(number))));
        await scene.UntilAsync(async () =>
        {
            var statuses = await consumerGroups.ListAsync();
            return statuses.All(status => status is { IsPaused: true } or { Lag: 0, Pending: 0 });
        });
        await MeasureHealthAsync(scene);

        void Declare(RedisCoordinationBuilder redis)
        {
            redis.Partition(partitions).Event<Note>(note => $"{note.Number}");
            for (var group = 0; group < groups; group++)
            {
                redis.AddHandler<Note, NoteHandler>($"group-{group}");
            }
        }
    }

    private static async Task CheckDataAsync(Scene scene)
    {
        await scene.StartAsync(Declare, MapHealth);
        await EventWorkloads.AddDeadLettersAsync(scene);
        await EventWorkloads.AddTimersAsync(scene);
        await EventWorkloads.AddBacklogAsync(scene);
        await JobWorkloads.AddJobsAsync(scene);
        await MeasureHealthAsync(scene);

        static void Declare(RedisCoordinationBuilder redis)
        {
            NoteHandler.AddTo(redis);
            JobWorkloads.Declare(redis);
        }
    }

    // The tool runs in this process, so that its allocations count and the start of .NET does not.
    private static async Task RunDoctorAsync(Scene scene)
    {
        await scene.StartAsync();
        await scene.FillAsync((tx, number) => tx.Set($"n{number}", new Note(number)));
        await scene.StopAsync();
        await scene.Meter.RepeatAsync(async () =>
        {
            var exitCode = await CommandLine.RunAsync(["doctor", scene.ConnectionString], output: TextWriter.Null);
            Scene.Check(exitCode is ExitCode.Success or ExitCode.ProblemsFound);
        });
    }
}
