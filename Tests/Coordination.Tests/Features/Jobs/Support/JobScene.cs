using System.Collections.Concurrent;
using System.Globalization;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>The instances of a service with one job, and the runs of that job.</summary>
/// <param name="connectionString">The connection string of the server.</param>
/// <param name="start">
/// The time of a clock that only the test advances; null for the clock of the server. It must be in the future, so that
/// only this class fires the timers. Retries always follow the clock of the server.
/// </param>
internal sealed class JobScene(string connectionString, string? start = null) : IAsyncDisposable
{
    public const string EachSecond = "* * * * * *";

    private const string FireTimers = """
        #!lua flags=allow-oom
        for _, timer in ipairs(redis.call('ZRANGE', KEYS[1], 1, ARGV[1], 'BYSCORE')) do
          redis.call('ZADD', KEYS[1], 0, timer)
          redis.call('PUBLISH', ARGV[2], 'schedule')
        end
        """;

    private readonly List<Instance> _instances = [];
    private long _now = start is null ? 0 : At(start).UtcTicks;
    private int _runs;
    private Task? _firing;
    private volatile bool _isDisposed;

    public string Name { get; } = $"job-{Guid.NewGuid():N}";

    /// <summary>Gets the work of the job. It receives the number of the run, starting at 1.</summary>
    public Func<int, CancellationToken, Task> Work { get; init; } = (_, _) => Task.CompletedTask;

    public Action<RedisCoordinationBuilder>? Configure { get; init; }

    /// <summary>Gets the runs that have started. Instances are numbered in the order of their start, from 0.</summary>
    public ConcurrentQueue<(DateTimeOffset Occurrence, string? Argument, long Token, int Instance)> Runs { get; } = new();

    public List<DateTimeOffset> Occurrences => [.. Runs.Select(run => run.Occurrence)];

    public DateTimeOffset Now => new(Volatile.Read(ref _now), TimeSpan.Zero);

    public static DateTimeOffset At(string time) => DateTimeOffset.Parse(time, CultureInfo.InvariantCulture);

    public Task<Instance> StartAsync(string? cron, Action<RedisJobOptions>? options = null, TimeProvider? clock = null)
        => StartAsync<Job>(cron, options, clock);

    /// <summary>Starts an instance, and waits until its definition of the job is in force.</summary>
    public async Task<Instance> StartAsync<TJob>(string? cron, Action<RedisJobOptions>? options = null, TimeProvider? clock = null)
        where TJob : Job
    {
        var instance = await Instance.StartAsync(connectionString, app =>
        {
            app.AddRecurringJob<TJob>(Name, cron, options).Services.AddSingleton(new Place(this, _instances.Count));
            Configure?.Invoke(app);
            if (start is not null)
            {
                app.Services.Decorate<IJobClock>(_ => new SceneClock(this));
            }
        }, clock);
        _instances.Add(instance);
        _firing ??= start is null ? Task.CompletedTask : FireTimersAsync();
        await Eventually.TrueAsync(async () => await instance.Store.GetAsync<RecurringJobDeclaration>(Name) is { } declared
            && declared.Cron == cron && declared.Class.Contains($"+{typeof(TJob).Name},", StringComparison.Ordinal), "the job is declared");
        return instance;
    }

    public void SetTime(DateTimeOffset time) => Volatile.Write(ref _now, time.UtcTicks);

    public bool HasLogged(string warning) => _instances.Exists(instance => instance.HasLogged(LogLevel.Warning, warning));

    public Task UntilRunsAsync(int count) => Eventually.TrueAsync(() => Runs.Count >= count, $"the job has started {count} times");

    /// <summary>Returns the state of the job without an argument.</summary>
    public async Task<RecurringJobStatus> StatusAsync() => (await _instances.Last(instance => !instance.IsStopped).Jobs.GetAsync(Name))!;

    /// <summary>Returns true if the history has exactly these outcomes, oldest first.</summary>
    public async Task<bool> HasHistoryAsync(params RecurringJobOutcome[] outcomes)
        => (await StatusAsync()).History.Reverse().Select(run => run.Outcome).SequenceEqual(outcomes);

    public Task UntilHistoryAsync(params RecurringJobOutcome[] outcomes)
        => Eventually.TrueAsync(() => HasHistoryAsync(outcomes), $"the history is {string.Join(", ", outcomes)}");

    public async ValueTask DisposeAsync()
    {
        _isDisposed = true;
        await Task.WhenAll(_instances.Select(instance => instance.DisposeAsync().AsTask()));
        await (_firing ?? Task.CompletedTask);
    }

    private async Task FireTimersAsync()
    {
        await using var client = await TestClient.ConnectAsync(connectionString);
        var stream = HashTag.OrDefault(JobDefinition.StreamOf(Name));
        while (!_isDisposed)
        {
            await client.Database.ScriptEvaluateAsync(
                FireTimers, StreamKeys.ScheduleOf(stream), [Now.ToUnixTimeMilliseconds(), StreamKeys.ChannelOf(stream)]);
            await Task.Delay(20);
        }
    }

    public class Job(Place place, ILease lease) : IRecurringJob
    {
        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken)
        {
            place.Scene.Runs.Enqueue((context.Occurrence, context.Argument, lease.FencingToken, place.Instance));
            return place.Scene.Work(Interlocked.Increment(ref place.Scene._runs), cancellationToken);
        }
    }

    public sealed class OtherJob(Place place, ILease lease) : Job(place, lease);

    public sealed record Place(JobScene Scene, int Instance);

    // The container disposes its services, so the scene itself must not be one.
    private sealed class SceneClock(JobScene scene) : IJobClock
    {
        public Task<DateTimeOffset> NowAsync(CancellationToken cancellationToken) => Task.FromResult(scene.Now);
    }
}
