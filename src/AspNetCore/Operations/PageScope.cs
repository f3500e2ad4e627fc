using AspireRedis.Coordination;
using AspireRedis.Coordination.Connection;
using Microsoft.AspNetCore.Http;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>
/// One request of the page, and the streams and jobs that it may use: those that any instance has reported.
/// </summary>
internal sealed class PageScope(
    DeploymentRoot root,
    RedisBackend redis,
    InstanceReporter reporter,
    OperatorPageOptions options,
    PermissionLog permissionLog,
    PageAudit audit,
    HttpContext context,
    bool mayAct)
{
    private Exception? _readFailure;

    public RedisStore Store => root.Store;

    public RedisBackend Redis => redis;

    public OperatorPageOptions Options => options;

    public string? UserName => PageAudit.UserOf(context);

    public bool MayAct => mayAct;

    public ErrorMask Errors { get; } = new(hidesMessages: options.HiddenFields.Count > 0 && !mayAct);

    public FieldMask Mask => new(options.HiddenFields, Errors);

    public IQueryCollection Query => context.Request.Query;

    public CancellationToken Aborted => context.RequestAborted;

    /// <summary>Gets the running instances, and the last instance of each service that has no running one.</summary>
    public List<InstanceReport> Instances { get; private set; } = [reporter.Describe()];

    /// <summary>
    /// Gets the reason why <see cref="Instances"/> may be incomplete or out of date; null if there is none.
    /// </summary>
    public Finding? Problem { get; private set; } = reporter.Failure;

    /// <summary>Gets the text of <see cref="Problem"/>.</summary>
    public string? Failure => Problem?.Description;

    /// <summary>Gets the names of the regions if the other one is active; otherwise, null.</summary>
    public StandbyRole? Standby { get; } = redis.Deployment.Guard?.Standby;

    public EventTypes Events { get; private set; } = root.Types.Events;

    public RecordBrowser Records => new(redis.Deployment, redis.Storage);

    public EventBrowser Browser => new(redis.Deployment, Events);

    public RedisConsumerGroups Groups => redis.CreateConsumerGroups(Events);

    public RedisDeadLetters DeadLetters => redis.CreateDeadLetters(Events);

    public RecurringJobs Jobs
    {
        get
        {
            var reported = Instances.SelectMany(instance => instance.Jobs);
            return new RecurringJobs(root.JobService, root.JobStore)
            {
                OfOtherServices = reported.Select(GetJobDefinition),
            };
        }
    }

    /// <summary>Logs that the user reads data of the application, which may be personal.</summary>
    public void LogRead() => audit.LogRead(context);

    /// <summary>Adds the reports of the other instances to the scope.</summary>
    public async Task ReadReportsAsync()
    {
        Instances = Instances.ConvertAll(Errors.Apply);
        Problem = Problem is null ? null : Errors.Apply(Problem);
        if (Standby is not null)
        {
            return;
        }

        var own = Instances[0];
        try
        {
            var stored = await redis.Instances.ReadAllAsync(Aborted).ConfigureAwait(false);
            var all = stored
                .Where(report => report.Id != own.Id)
                .OrderByDescending(report => report.At)
                .Select(Errors.Apply)
                .Prepend(own)
                .ToList();
            var running = all.FindAll(report => report.IsRunning).ConvertAll(report => WithCrashes(report, all));
            var stopped = all.ExceptBy(running.Select(report => report.Service), report => report.Service);
            Instances = [.. running, .. stopped];
        }
        catch (Exception e) when (PageProblem.IsAboutRedis(e))
        {
            // The page can still show this instance's health checks, which describe the outage.
            _readFailure = e;
            Problem = Examine(e, "instances", "the state of other instances", "services");
        }

        var streams = Instances
            .SelectMany(instance => instance.Streams)
            .Select(stream => stream.ToStream());
        Events = Events.With(streams);
    }

    /// <summary>
    /// Limits the page to the streams that a service uses, so that it cannot read other data in the same Redis.
    /// </summary>
    public string RequireStream(string? name)
    {
        if (name is null || !Events.Streams.Any(stream => stream.Name == name))
        {
            throw NotReported($"a stream named '{name}'");
        }

        return name;
    }

    /// <summary>Returns the problem for something that no report contains. Without the reports, it may exist nevertheless.</summary>
    /// <param name="subject">The missing thing, such as "a saga named 'trip'".</param>
    public PageProblem NotReported(string subject)
    {
        if (_readFailure is null)
        {
            return PageProblem.NotFound($"No service has reported {subject}.");
        }

        var message = $"The request has failed, because the page cannot look up {subject}. {PageProblem.ReasonOf(_readFailure)}";
        return new PageProblem(StatusCodes.Status503ServiceUnavailable, message);
    }

    /// <summary>Returns the name of the saga type whose messages are in a stream; null for any other stream.</summary>
    public string? SagaOf(string stream)
        => SagaLayout.ReportedBy(Instances).Select(saga => saga.Name).FirstOrDefault(name => SagaLayout.StreamOf(name) == stream);

    /// <summary>Returns a query parameter that the request must have.</summary>
    /// <exception cref="ArgumentException">The parameter is missing or empty.</exception>
    public string Require(string parameter)
    {
        string? value = Query[parameter];
        return string.IsNullOrEmpty(value) ? throw new ArgumentException($"The query needs the parameter '{parameter}'.") : value;
    }

    /// <summary>Returns the value that a query parameter names.</summary>
    /// <remarks><c>Enum.TryParse</c> would also accept numbers and lists.</remarks>
    /// <exception cref="ArgumentException">The parameter is not the name of a value.</exception>
    public T Parse<T>(string parameter)
        where T : struct, Enum
    {
        var names = Enum.GetNames<T>();
        var name = Array.Find(names, candidate => candidate.Equals(Query[parameter], StringComparison.OrdinalIgnoreCase))
            ?? throw new ArgumentException($"The '{parameter}' must be one of these: {string.Join(", ", names)}.");
        return Enum.Parse<T>(name);
    }

    /// <summary>Returns the reason why a part of the page cannot be read. Logs it if it is a missing permission.</summary>
    /// <param name="failure">The exception.</param>
    /// <param name="part">The part, such as "the job reminders".</param>
    public string Explain(Exception failure, string part)
    {
        if (!PageProblem.IsAboutRedis(failure))
        {
            return Errors.Apply(Finding.ErrorOf(failure))!;
        }

        if (!PermissionDenied.Is(failure))
        {
            return PageProblem.ReasonOf(failure);
        }

        var user = redis.Deployment.UserKeys.User;
        permissionLog.Add(user, part);
        return $"The Redis user {user} lacks a permission for {part}. {failure.Message}";
    }

    /// <summary>Does the same as <see cref="Explain"/>, but returns a finding.</summary>
    /// <param name="failure">The exception.</param>
    /// <param name="id">The part in the finding's key, such as "job:reminders".</param>
    /// <param name="part">The part, such as "the job reminders".</param>
    /// <param name="view">The view that shows the part.</param>
    public Finding Examine(Exception failure, string id, string part, string view)
    {
        if (ServiceFindings.IsOutage(failure))
        {
            return ServiceFindings.Outage;
        }

        return new Finding(FindingSeverity.Failure, "Unavailable", $"unreadable:{id}", $"The page cannot read {part}.")
        {
            Error = Explain(failure, part),
            View = view,
        };
    }

    /// <summary>Adds a failed check if the service keeps crashing. Each new instance would otherwise look healthy.</summary>
    private static InstanceReport WithCrashes(InstanceReport instance, List<InstanceReport> all)
    {
        var crashes = all.Count(other => other.Service == instance.Service && other.HasCrashedEarly);
        if (crashes < 2)
        {
            return instance;
        }

        var text = $"{crashes} instances of {instance.Service} have recently crashed in their first seconds.";
        var check = FailedCheck.Of("crashes", new Finding(FindingSeverity.Warning, "Crashing", $"crashes:{instance.Service}", text));
        return instance with { FailedChecks = [.. instance.FailedChecks, check] };
    }

    private static JobDefinition GetJobDefinition(JobReport job)
    {
        var options = new RedisJobOptions
        {
            OverdueAfter = job.OverdueAfter,
            FreesMemory = job.FreesMemory,
        };
        return new JobDefinition(job.Name, typeof(IRecurringJob), null, options);
    }
}
