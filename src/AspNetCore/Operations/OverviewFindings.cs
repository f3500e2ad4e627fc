using AspireRedis.Coordination;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>Collects the findings about services and streams, from the reports of the instances and from a current reading.</summary>
internal static class OverviewFindings
{
    private const int MaxErrorsRead = 3;
    private const int MaxErrorLength = 200;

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

        // An outage causes the other findings about servers, which would only distract from it.
        var isOutage = current.Contains(ServiceFindings.Outage);
        var reported = running
            .SelectMany(instance => instance.FailedChecks, (instance, check) => (instance.Service, Check: check))
            .SelectMany(failed => FindingsOf(failed.Service, failed.Check), (failed, finding) => (failed.Service, Finding: finding))
            .Where(one => !isOutage || !IsAboutServers(one.Finding))
            .ToList();
        var reporters = reported.ToLookup(one => one.Finding.Key, one => one.Service);
        var findings = Finding.Merge(reported.Select(one => one.Finding), current);
        await AddLastErrorsAsync(scope, findings).ConfigureAwait(false);
        return findings.ConvertAll(
            finding => FindingView.Of(finding, finding.IsVisibleInRedis ? [] : reporters[finding.Key], scope.Options.RunbooksUrl));
    }

    private static bool IsAboutServers(Finding finding)
        => finding.Key == ServiceFindings.Outage.Key || finding.Key.StartsWith(ServerRule.KeyPrefix, StringComparison.Ordinal);

    private static IEnumerable<Finding> OfServices(PageScope scope, List<InstanceReport> running)
    {
        if (scope.Problem is { } problem)
        {
            yield return problem;
        }

        foreach (var instance in running.Where(instance => instance.IsSearching && scope.Problem is null))
        {
            yield return ServiceFindings.OfSearching(instance.Service);
        }

        foreach (var stopped in scope.Instances.Where(instance => !instance.IsRunning))
        {
            var groups = stopped.Groups.Except(running.SelectMany(instance => instance.Groups)).Select(own => own.Group);
            var jobs = NamesOfJobs(stopped).Except(running.SelectMany(NamesOfJobs));
            yield return ServiceFindings.OfStopped(stopped.Service, [.. groups.Union(jobs)], stopped.MayEnd);
        }

        static IEnumerable<string> NamesOfJobs(InstanceReport instance) => instance.Jobs.Select(job => job.Name);
    }

    private static IEnumerable<Finding> OfStream(PageScope scope, StreamOverview stream)
    {
        if (stream.Problem is { } problem)
        {
            return [problem == ServiceFindings.Outage ? problem : problem with { Parameters = new() { ["stream"] = stream.Name } }];
        }

        var limits = FindingLimits.OfObservers;
        var ofGroups = stream.Groups.SelectMany(
            group => IsExplainedByServices(scope, group) ? GroupFindings.OfEvents(group, limits) : GroupFindings.Of(group, limits));
        return
        [
            .. StreamFindings.OfDeadLetters(stream.Name, stream.Dead, limits),
            .. ofGroups,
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

    /// <summary>Returns the findings of a check. One of the application or of an older release has only a description.</summary>
    private static Finding[] FindingsOf(string service, FailedCheck check)
    {
        if (check.Findings is { } findings)
        {
            return findings;
        }

        var severity = check.IsUnhealthy ? FindingSeverity.Failure : FindingSeverity.Warning;
        var text = $"The health check {check.Name} of {service} fails.";
        var error = string.IsNullOrEmpty(check.Description) ? null : check.Description;
        return [new Finding(severity, check.Name, $"check:{service}:{check.Name}", text) { Error = error }];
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
