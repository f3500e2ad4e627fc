using AspireRedis.Coordination;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>
/// The streams and jobs that one request may use: those of this instance, and those that other instances have reported.
/// </summary>
internal sealed class PageScope
{
    private readonly DeploymentRoot _root;

    private PageScope(DeploymentRoot root, List<InstanceReport> instances, string? failure)
    {
        _root = root;
        Instances = instances;
        Failure = failure;

        var streams = instances
            .SelectMany(instance => instance.Streams)
            .Select(stream => new EventStream(stream.Name, stream.Partitions));
        Events = root.Types.Events.With(streams);
    }

    /// <summary>Gets the running instances, and the last instance of each service that has no running one.</summary>
    public List<InstanceReport> Instances { get; }

    /// <summary>
    /// Gets the reason why <see cref="Instances"/> may be incomplete or out of date; null if there is none.
    /// </summary>
    public string? Failure { get; }

    public EventTypes Events { get; }

    public EventBrowser Browser => new(_root.Redis.Deployment, Events);

    public RedisConsumerGroups Groups => _root.Redis.CreateConsumerGroups(Events);

    public RedisDeadLetters DeadLetters => _root.Redis.CreateDeadLetters(Events);

    public RecurringJobs Jobs
    {
        get
        {
            var reported = Instances.SelectMany(instance => instance.Jobs);
            return new RecurringJobs(_root.JobService, _root.JobStore)
            {
                OfOtherServices = reported.Select(GetJobDefinition),
            };
        }
    }

    public static async Task<PageScope> ReadAsync(DeploymentRoot root, CancellationToken cancellationToken)
    {
        var reporter = root.Reporter;
        var own = reporter.Describe();
        try
        {
            var stored = await root.Redis.Instances.ReadAllAsync(cancellationToken).ConfigureAwait(false);
            var all = stored
                .Where(report => report.Id != own.Id)
                .OrderByDescending(report => report.At)
                .Prepend(own)
                .ToList();
            var running = all.FindAll(report => report.IsRunning);
            var stopped = all.ExceptBy(running.Select(report => report.Service), report => report.Service);
            return new PageScope(root, [.. running, .. stopped], reporter.Failure);
        }
        catch (Exception e) when (PageGate.IsRedisProblem(e))
        {
            // The page can still show this instance's health checks, which describe the outage.
            return new PageScope(root, [own], e.Message);
        }
    }

    /// <summary>
    /// Limits the page to the streams that a service uses, so that it cannot read other data in the same Redis.
    /// </summary>
    public string RequireStream(string? name)
    {
        if (name is null || !Events.Streams.Any(stream => stream.Name == name))
        {
            throw PageProblem.NotFound($"No service has reported a stream named '{name}'. {Failure}".TrimEnd());
        }

        return name;
    }

    private static JobDefinition GetJobDefinition(JobReport job)
    {
        var options = new RecurringJobOptions
        {
            OverdueAfter = job.OverdueAfter,
            FreesMemory = job.FreesMemory,
        };
        return new JobDefinition(job.Name, typeof(IRecurringJob), null, options);
    }
}
