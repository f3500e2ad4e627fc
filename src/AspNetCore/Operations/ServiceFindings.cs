using System.Text.RegularExpressions;
using AspireRedis.Coordination;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>Finds the services that have stopped, and the health checks that fail.</summary>
internal static partial class ServiceFindings
{
    public static IEnumerable<Finding> Of(PageScope scope)
    {
        if (scope.Failure is not null)
        {
            yield return Finding.Severe($"The state of other instances is unknown: {scope.Failure}", "services");
        }

        foreach (var stopped in scope.Instances.Where(instance => !instance.IsRunning))
        {
            yield return DescribeStopped(stopped);
        }

        var failures = scope.Instances
            .Where(instance => instance.IsRunning)
            .SelectMany(instance => instance.FailedChecks, (instance, check) => (instance.Service, Check: check, Text: TextOf(check)))
            .Where(failure => failure.Text.Length > 0);

        // All instances report the same problem of Redis, but with slightly different numbers.
        foreach (var same in failures.GroupBy(failure => failure.Check.Name + Digits().Replace(failure.Text, "")))
        {
            var (_, check, text) = same.First();
            var services = string.Join(", ", same.Select(failure => failure.Service).Distinct().Order(StringComparer.Ordinal));
            yield return new Finding(check.IsUnhealthy, $"{text} (health check {check.Name} of {services})", ViewOf(check));
        }
    }

    private static Finding DescribeStopped(InstanceReport instance)
    {
        var text = $"The service {instance.Service} is not running, so it answers no requests";
        var work = instance.Groups.Select(own => own.Group).Union(instance.Jobs.Select(job => job.Name)).ToList();
        if (work.Count > 0)
        {
            text += $". Its groups and jobs are idle: {string.Join(", ", work)}";
        }

        return Finding.Severe(text, "services");
    }

    /// <summary>Returns the description of a check without the problems that <see cref="StreamFindings"/> lists too.</summary>
    private static string TextOf(FailedCheck check)
    {
        if (string.IsNullOrEmpty(check.Description))
        {
            return "A check fails.";
        }

        if (check.Name != "consumers")
        {
            return check.Description;
        }

        var sentences = EndOfSentence().Split(check.Description);
        return string.Join(' ', sentences.Where(sentence => !AlsoInStreamFindings().IsMatch(sentence)));
    }

    private static string ViewOf(FailedCheck check) => check.Name switch
    {
        "redis-coordination" or "redis-server" => "servers",
        "jobs" or "sagas" => check.Name,
        _ => "services",
    };

    [GeneratedRegex(@"\d+")]
    private static partial Regex Digits();

    [GeneratedRegex(@"(?<=\.) ")]
    private static partial Regex EndOfSentence();

    [GeneratedRegex(@"(dead letters|is paused|had handled them)\.$")]
    private static partial Regex AlsoInStreamFindings();
}
