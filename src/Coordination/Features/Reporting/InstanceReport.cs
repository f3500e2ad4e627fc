using System.Diagnostics.CodeAnalysis;
using System.Text.Json.Serialization;

namespace AspireRedis.Coordination;

/// <summary>Runs the health checks of the application, and returns those that are not healthy.</summary>
internal delegate Task<IReadOnlyList<FailedCheck>> HealthProbe(CancellationToken cancellationToken);

/// <summary>Describes an instance of a service for the page for operators, which may run in another instance.</summary>
internal sealed record InstanceReport(
    string Id,
    string Service,
    string Process,
    bool IsRunning,
    StreamReport[] Streams,
    ExtensionReport[] Extensions,
    IReadOnlyList<ConsumerGroupRegistration> Groups,
    JobReport[] Jobs,
    Dictionary<string, string[]> RecordChanges,
    IReadOnlyList<MigrationStatus> Migrations,
    IReadOnlyList<FailedCheck> FailedChecks)
{
    /// <summary>Gets the waiters for locks. Most of them wait inside the instance, where Redis cannot see them.</summary>
    public LockContention[]? Locks { get; init; }

    /// <summary>Gets the application's classes in each group or leader service that it does not share.</summary>
    public ClassReport[]? Classes { get; init; }

    /// <summary>Gets the streams whose events have a fairness key. Version 0.3 of the library does not report them.</summary>
    public string[]? StreamsWithTenants { get; init; }

    /// <inheritdoc cref="StrandedGroups.Former"/>
    public KnownGroup[]? FormerGroups { get; init; }

    /// <summary>Gets a value indicating whether the instance has yet to look for the groups of earlier releases.</summary>
    public bool IsSearching { get; init; }

    /// <summary>Gets a value indicating whether nothing waits for the program, because it has no endpoint, group or job.</summary>
    public bool MayEnd { get; init; }

    /// <summary>Gets the time at which Redis stored the report, by the server's clock.</summary>
    public DateTimeOffset? At { get; init; }

    /// <summary>Gets the time from the start of the instance until this report.</summary>
    public TimeSpan? Uptime { get; init; }

    /// <summary>Gets a value indicating whether the instance has recently ended in its first seconds, without a shutdown.</summary>
    [JsonIgnore]
    public bool HasCrashedEarly { get; init; }

    /// <summary>Gets a value indicating whether the report is younger than <see cref="InstanceReports.MaxAge"/>.</summary>
    [JsonIgnore]
    public bool IsRecent { get; init; }

    /// <summary>Gets the key of the hash from which the report was read.</summary>
    [JsonIgnore]
    public string? Key { get; init; }

    /// <summary>
    /// Gets a value indicating whether the instance has been reporting for <see cref="InstanceReports.MaxAge"/> or longer, with no gap
    /// above <see cref="InstanceReports.MaxGap"/>.
    /// </summary>
    [JsonIgnore]
    public bool IsUninterrupted { get; init; }

    /// <summary>Returns whether readers can use the report. The serializer does not check the items of collections.</summary>
    public bool IsWellFormed()
    {
        return Streams.All(stream => IsName(stream?.Name))
            && Extensions.All(extension => IsName(extension?.Name) && extension.Steps.All(IsName))
            && Groups.All(group => group is not null)
            && (FormerGroups ?? []).All(group => IsName(group?.Stream.Name))
            && (Classes ?? []).All(handler => handler is not null)
            && Jobs.All(job => IsName(job?.Name))
            && RecordChanges.Values.All(changes => changes?.All(change => change is not null) == true)
            && Migrations.All(migration => migration?.BlockingRecords?.All(record => record is not null) == true)
            && FailedChecks.All(check => check is not null && (check.Findings ?? []).All(HasTarget))
            && (Locks ?? []).All(HasCounts);
    }

    /// <summary>Returns the findings of the library's health checks; none if the instance has stopped.</summary>
    public IEnumerable<Finding> ListFindings() => IsRunning ? FailedChecks.SelectMany(check => check.Findings ?? []) : [];

    private static bool HasTarget(Finding? finding) => finding is { View: not null, Parameters: not null };

    private static bool IsName([NotNullWhen(true)] string? name) => !string.IsNullOrWhiteSpace(name);

    // Readers add up the numbers of all instances, which must not overflow.
    private static bool HasCounts(LockContention? locks)
    {
        if (locks is null)
        {
            return false;
        }

        long[] counts = [locks.Waiters, locks.Peak, locks.LongestQueue, .. locks.Queues.Values];
        return counts.All(count => count is >= int.MinValue and <= int.MaxValue);
    }
}

internal sealed record StreamReport(string Name, Partitions? Partitions, bool UsesNameAsKey = false, bool HasEntriesUnderName = false)
{
    public static StreamReport Of(EventStream stream)
        => new(stream.Name, stream.Layout.Partitions, stream.Layout.UsesNameAsKey, stream.HasEntriesUnderName);

    public EventStream ToStream() => new(Name, Partitions, UsesNameAsKey);
}

internal sealed record ClassReport(ConsumerGroupRegistration Group, string Name)
{
    /// <inheritdoc cref="ServiceGroup.Program"/>
    public string? Program { get; init; }

    /// <summary>Gets a value indicating whether only an earlier release of the service has used the class.</summary>
    public bool IsFormer { get; init; }

    public static ClassReport Of(ServiceGroup group, string name)
        => new(group.Group, name) { Program = group.Program, IsFormer = !group.CurrentClasses.Contains(name) };
}

/// <summary>The options that another instance needs to change a job.</summary>
internal sealed record JobReport(string Name, TimeSpan OverdueAfter, bool FreesMemory);

internal sealed record FailedCheck(string Name, string? Description, bool IsUnhealthy = false)
{
    /// <summary>Gets the findings that the description consists of; null if the check or its release has only a description.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public Finding[]? Findings { get; init; }

    public static FailedCheck Of(string name, Finding finding) => new(name, finding.ToString()) { Findings = [finding] };
}

[JsonSourceGenerationOptions(RespectNullableAnnotations = true, RespectRequiredConstructorParameters = true)]
[JsonSerializable(typeof(InstanceReport))]
[JsonSerializable(typeof(KnownGroup))]
internal sealed partial class ReportJson : JsonSerializerContext;
