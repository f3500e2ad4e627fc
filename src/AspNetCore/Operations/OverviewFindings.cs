using AspireRedis.Coordination;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>Collects the findings about services and streams, from the reports of the instances and from a current reading.</summary>
internal static class OverviewFindings
{
    private const int MaxErrorsRead = 3;
    private const int MaxErrorLength = 200;

    private static readonly string[] s_serverChecks = ["redis-coordination", "redis-server"];
    private static readonly string[] s_libraryChecks = [.. s_serverChecks, "consumers", "sagas", "jobs", "records"];

    public static async Task<List<FindingView>> CollectAsync(PageScope scope, IReadOnlyList<StreamOverview> streams)
    {
        var running = scope.Instances.FindAll(instance => instance.IsRunning);
        var misused = running.SelectMany(instance => instance.Streams).Where(stream => stream.HasEntriesUnderName);
        List<Finding> current =
        [
            .. OfServices(scope, running),
            .. streams.SelectMany(stream => OfStream(scope, stream)),
            .. misused.Select(stream => StreamFindings.OfEntriesUnderName(stream.ToStream())),
        ];

        // During an outage, each check of the library only says so in its own words.
        var isOutage = current.Contains(ServiceFindings.Outage);
        var reported = running
            .SelectMany(instance => instance.FailedChecks, (instance, check) => (instance.Service, Check: check))
            .Where(failed => !isOutage || failed.Check.Findings is not null || !s_libraryChecks.Contains(failed.Check.Name))
            .SelectMany(failed => failed.Check.Findings ?? [Quote(failed.Check)], (failed, finding) => (failed.Service, Finding: finding))
            .ToList();
        var reporters = reported.ToLookup(one => one.Finding.Key, one => one.Service);
        var findings = Finding.Merge(reported.Select(one => one.Finding), current);
        await AddLastErrorsAsync(scope, findings).ConfigureAwait(false);
        return findings.ConvertAll(finding => FindingView.Of(finding, finding.IsVisibleInRedis ? [] : reporters[finding.Key]));
    }

    private static IEnumerable<Finding> OfServices(PageScope scope, List<InstanceReport> running)
    {
        if (scope.Failure is not null)
        {
            yield return ServiceFindings.OfUnreadable("state of other instances", scope.Failure, "services");
        }

        foreach (var stopped in scope.Instances.Where(instance => !instance.IsRunning))
        {
            var groups = stopped.Groups.Except(running.SelectMany(instance => instance.Groups)).Select(own => own.Group);
            var jobs = NamesOfJobs(stopped).Except(running.SelectMany(NamesOfJobs));
            yield return ServiceFindings.OfStopped(stopped.Service, [.. groups.Union(jobs)]);
        }

        static IEnumerable<string> NamesOfJobs(InstanceReport instance) => instance.Jobs.Select(job => job.Name);
    }

    private static IEnumerable<Finding> OfStream(PageScope scope, StreamOverview stream)
    {
        if (stream.Error is not null)
        {
            var unreadable = ServiceFindings.OfUnreadable($"stream {stream.Name}", stream.Error, "events");
            var isOutage = unreadable == ServiceFindings.Outage;
            return [isOutage ? unreadable : unreadable with { Parameters = new() { ["stream"] = stream.Name } }];
        }

        var groups = stream.Groups.Select(group => IsExplainedByServices(scope, group) ? group with { Consumers = 1 } : group);
        return
        [
            .. StreamFindings.OfDeadLetters(stream.Name, stream.Dead, FindingLimits.OfObservers),
            .. groups.SelectMany(group => GroupFindings.Of(group, FindingLimits.OfObservers)),
            .. stream.TenantFindings,
        ];
    }

    /// <summary>Returns true if a group seems to have no instance, but a finding about the services already says why.</summary>
    private static bool IsExplainedByServices(PageScope scope, ConsumerGroupStatus group)
    {
        var isListed = scope.Instances.Exists(instance => instance.Groups.Contains(new(group.Stream, group.Group)));
        var isExplained = scope.Failure is not null || (isListed && group is { Lag: 0, Pending: 0 });
        return group.State == ConsumerGroupState.NoInstance && isExplained;
    }

    /// <summary>Quotes a check that has only a description: one of the application, of the servers, or of an older release.</summary>
    private static Finding Quote(FailedCheck check)
    {
        var text = string.IsNullOrEmpty(check.Description) ? $"The health check {check.Name} fails." : check.Description;
        var severity = check.IsUnhealthy ? FindingSeverity.Failure : FindingSeverity.Warning;

        // All instances report the same problem of Redis, but with slightly different numbers.
        var key = string.Concat(text.Where(character => !char.IsDigit(character)));
        return new Finding(severity, check.Name, key, text) { View = s_serverChecks.Contains(check.Name) ? "servers" : "services" };
    }

    private static async Task AddLastErrorsAsync(PageScope scope, List<Finding> findings)
    {
        var aboutPending = findings.Index().Where(one => one.Item.Parameters.GetValueOrDefault("state") == "pending");
        foreach (var (index, finding) in aboutPending.Take(MaxErrorsRead).ToList())
        {
            if (await ReadLastErrorAsync(scope, finding.Parameters).ConfigureAwait(false) is { } error)
            {
                findings[index] = finding with { Text = $"{finding.Text} Its last error", Error = error };
            }
        }
    }

    /// <summary>Returns the last error of a group's oldest pending event; null if it has none.</summary>
    private static async Task<string?> ReadLastErrorAsync(PageScope scope, Dictionary<string, string> selection)
    {
        try
        {
            var stream = scope.RequireStream(selection["stream"]);
            var query = new EventQuery(stream, selection["group"], EventState.Pending, Cursor: null) { IsSingle = true, IsWhole = true };
            var events = scope.Browser.ReadAsync(query, scope.Aborted).Select(row => row.Event);
            var stored = await events.FirstOrDefaultAsync(found => found is not null, scope.Aborted).ConfigureAwait(false);
            var error = stored is null ? null : scope.Mask.Apply(stored).Error;
            return error?.Length > MaxErrorLength ? error[..MaxErrorLength] : error;
        }
        catch (Exception e) when (PageProblem.IsOfOnePart(e))
        {
            // The finding is still useful without the error.
            return null;
        }
    }
}
