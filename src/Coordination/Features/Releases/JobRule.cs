namespace AspireRedis.Coordination;

/// <summary>Finds the new jobs that replace one with stored schedules, which no instance would run any more.</summary>
internal sealed class JobRule(string service, string build, RedisStore store, JobStore jobs, InstanceReports instances)
{
    private readonly List<JobDefinition> _declared = [.. jobs.Jobs.Where(job => job.Owner is null)];

    public IEnumerable<Fact> Facts => _declared.Select(job => new Fact(Fact.Job, job.Name, Value: ""));

    public IEnumerable<Comparison> List(ReleaseContext context)
        => Facts.All(context.Facts.Contains) ? [] : [new Comparison("the jobs", token => CompareAsync(context, token))];

    private async Task<IEnumerable<string>> CompareAsync(ReleaseContext context, CancellationToken cancellationToken)
    {
        var classes = await Task.WhenAll(_declared.Select(job => ReadClassAsync(job.Name, cancellationToken))).ConfigureAwait(false);
        var added = _declared.Where((_, number) => classes[number] is null).ToList();
        if (added is [])
        {
            return [];
        }

        List<string> differences = [];
        foreach (var name in await ListDroppedAsync(context, cancellationToken).ConfigureAwait(false))
        {
            if (await FindSuccessorAsync(name, added, context, cancellationToken).ConfigureAwait(false) is { } successor)
            {
                differences.Add(
                    $"The job '{successor.Name}' is new, and '{name}' is gone, so the schedules that SetAsync has stored for it would "
                    + $"stop. If it was renamed, pass \"{name}\" to AddRecurringJob again. "
                    + $"If these schedules may stop, add {context.Removals.CallFor(Fact.Job, name)}.");
            }
        }

        return differences;
    }

    /// <summary>Returns the earlier jobs of this service that it has neither kept nor removed, and that no other service runs.</summary>
    private async Task<List<string>> ListDroppedAsync(ReleaseContext context, CancellationToken cancellationToken)
    {
        var reports = await instances.ReadAllAsync(cancellationToken).ConfigureAwait(false);
        var earlier = context.Facts.Where(fact => fact.Kind == Fact.Job).Select(fact => fact.Name).ToList();
        if (earlier is [])
        {
            // Version 0.3 of the library has named the jobs only in its reports.
            earlier = [.. JobsIn(reports.Where(report => report.Service == service))];
        }

        var elsewhere = JobsIn(reports.Where(report => report.Service != service && report.IsRunning));
        var dropped = earlier.Except(jobs.Jobs.Select(job => job.Name)).Except(elsewhere);
        return [.. dropped.Where(name => !context.Removals.Covers(Fact.Job, name))];

        static IEnumerable<string> JobsIn(IEnumerable<InstanceReport> reports)
            => reports.SelectMany(report => report.Jobs).Select(job => job.Name);
    }

    /// <summary>Returns the job that takes the place of a dropped one; null if there is none, or if no schedule would stop.</summary>
    private async Task<JobDefinition?> FindSuccessorAsync(
        string name, List<JobDefinition> added, ReleaseContext context, CancellationToken cancellationToken)
    {
        var formerClass = await ReadClassAsync(name, cancellationToken).ConfigureAwait(false);
        if (formerClass == RecordMigrations.JobOwner)
        {
            return null;
        }

        var dropped = new JobDefinition(name, typeof(IRecurringJob), Cron: null, new RedisJobOptions());
        var schedules = await jobs.ListAsync(dropped, cursor: null, cancellationToken).ConfigureAwait(false);
        if (schedules.Items.All(schedule => schedule.Argument is null))
        {
            return null;
        }

        // If code that was admitted before runs another class, it is another command or role of the program.
        var isKnownBuild = context.Facts.Exists(fact => fact.Kind == Fact.Build && fact.Name == build);
        var renamed = added.Find(job => job.Declaration.Class == formerClass);
        return isKnownBuild ? renamed : renamed ?? added[0];
    }

    /// <summary>Returns the class that has last run a job; null if the job has never run.</summary>
    private async Task<string?> ReadClassAsync(string name, CancellationToken cancellationToken)
    {
        var declaration = await store.GetAsync<RecurringJobDeclaration>(name, cancellationToken).ConfigureAwait(false);
        return declaration?.Class;
    }
}
