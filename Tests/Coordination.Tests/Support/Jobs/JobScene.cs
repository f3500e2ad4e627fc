using System.Collections.Concurrent;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>The instances of a service with one job, and the runs of that job.</summary>
/// <param name="connectionString">The connection string of the server.</param>
/// <param name="start">The time of a clock that only the test advances; null for the clock of the server.</param>
internal sealed class JobScene(string connectionString, string? start = null) : IJobClock, IAsyncDisposable
{
    public const string EachSecond = "* * * * * *";

    private readonly List<Instance> _instances = [];
    private long _now = start is null ? 0 : DateTimeOffset.Parse(start).UtcTicks;
    private int _runs;

    public string Name { get; } = $"job-{Guid.NewGuid():N}";

    /// <summary>Gets the work of the job. It receives the number of the run, starting at 1.</summary>
    public Func<int, CancellationToken, Task> Work { get; init; } = (_, _) => Task.CompletedTask;

    public Action<RedisCoordinationBuilder>? Configure { get; init; }

    /// <summary>Gets the runs that have started. Instances are numbered in the order of their start, from 0.</summary>
    public ConcurrentQueue<(DateTimeOffset Occurrence, string? Argument, long Token, int Instance)> Runs { get; } = new();

    public List<DateTimeOffset> Occurrences => [.. Runs.Select(run => run.Occurrence)];

    public DateTimeOffset Now => new(Volatile.Read(ref _now), TimeSpan.Zero);

    public static DateTimeOffset At(string time) => DateTimeOffset.Parse(time);

    public Task<Instance> StartAsync(string? cron, Action<RecurringJobOptions>? options = null, TimeProvider? clock = null)
        => StartAsync<Job>(cron, options, clock);

    /// <summary>Starts an instance, and waits until its definition of the job is in force.</summary>
    public async Task<Instance> StartAsync<TJob>(string? cron, Action<RecurringJobOptions>? options = null, TimeProvider? clock = null)
        where TJob : Job
    {
        var instance = await Instance.StartAsync(connectionString, app =>
        {
            app.AddRecurringJob<TJob>(Name, cron, options).Services.AddSingleton(new Place(this, _instances.Count));
            Configure?.Invoke(app);
            if (start is not null)
            {
                app.Services.ChangeBackend(backend => backend.JobClock = this);
            }
        }, clock);
        _instances.Add(instance);
        await Eventually.TrueAsync(async () => await instance.Store.GetAsync<RecurringJobDeclaration>(Name) is { } declared
            && declared.Cron == cron && declared.Class.Contains($"+{typeof(TJob).Name},", StringComparison.Ordinal), "the job is declared");
        return instance;
    }

    public void SetTime(DateTimeOffset time)
    {
        Volatile.Write(ref _now, time.UtcTicks);
        _instances.Where(instance => !instance.IsStopped).ToList().ForEach(instance => instance.Wake());
    }

    /// <summary>Advances the clock in steps of one second until a condition is true.</summary>
    public Task AdvanceUntilAsync(Func<Task<bool>> condition, string what) => Eventually.TrueAsync(async () =>
    {
        var isTrue = await condition();
        SetTime(isTrue ? Now : Now.AddSeconds(1));
        return isTrue;
    }, what);

    public Task UntilRunsAsync(int count) => Eventually.TrueAsync(() => Runs.Count >= count, $"the job has started {count} times");

    /// <summary>Returns the state of the job without an argument.</summary>
    public async Task<RecurringJobStatus> StatusAsync() => (await _instances.Last(instance => !instance.IsStopped).Jobs.GetAsync(Name))!;

    /// <summary>Returns true if the history has exactly these outcomes, oldest first.</summary>
    public async Task<bool> HasHistoryAsync(params RecurringJobOutcome[] outcomes)
        => (await StatusAsync()).History.Reverse().Select(run => run.Outcome).SequenceEqual(outcomes);

    public Task UntilHistoryAsync(params RecurringJobOutcome[] outcomes)
        => Eventually.TrueAsync(() => HasHistoryAsync(outcomes), $"the history is {string.Join(", ", outcomes)}");

    public Task AdvanceUntilHistoryAsync(params RecurringJobOutcome[] outcomes)
        => AdvanceUntilAsync(() => HasHistoryAsync(outcomes), $"the history is {string.Join(", ", outcomes)}");

    public Task<DateTimeOffset> NowAsync(CancellationToken cancellationToken) => Task.FromResult(Now);

    public async ValueTask DisposeAsync() => await Task.WhenAll(_instances.Select(instance => instance.DisposeAsync().AsTask()));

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
}
