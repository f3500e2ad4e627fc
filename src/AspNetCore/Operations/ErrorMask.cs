using System.Text.RegularExpressions;
using AspireRedis.Coordination;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>Removes the messages of exceptions for a viewer, and keeps their types.</summary>
/// <remarks>A message can quote a hidden value from any record, which <see cref="FieldMask"/> cannot recognize.</remarks>
/// <param name="hidesMessages">false to return all texts unchanged.</param>
internal sealed partial class ErrorMask(bool hidesMessages)
{
    /// <summary>Masks a message, or a text of the form <c>TYPE: MESSAGE</c>.</summary>
    public string? Apply(string? error)
    {
        if (!hidesMessages || error is null)
        {
            return error;
        }

        var type = ExceptionType().Match(error);
        return type.Success ? $"{type.Value}: {FieldMask.Hidden}" : FieldMask.Hidden;
    }

    /// <summary>Masks the part of a sentence that follows its first colon, where the library quotes errors.</summary>
    public string? ApplyAfterColon(string? sentence)
        => sentence?.Split(": ", 2) is [var heading, var error] ? $"{heading}: {Apply(error)}" : sentence;

    public StoredEvent Apply(StoredEvent stored)
    {
        if (!hidesMessages)
        {
            return stored;
        }

        // A stack trace begins with the type. Its frames cannot be told apart from the lines of a message.
        return stored with { Error = Apply(stored.StackTrace ?? stored.Error), StackTrace = null };
    }

    public RecurringJobStatus Apply(RecurringJobStatus job)
        => job with { History = [.. job.History.Select(run => run with { Error = Apply(run.Error) })] };

    public InstanceReport Apply(InstanceReport report) => report with
    {
        FailedChecks = [.. report.FailedChecks.Select(Apply)],
        Migrations = [.. report.Migrations.Select(Apply)],
    };

    [GeneratedRegex(@"^[\w.+]*Exception(?=: |`| \(|\r?\n|$)")]
    private static partial Regex ExceptionType();

    private FailedCheck Apply(FailedCheck check)
    {
        if (check.Findings is { } findings)
        {
            Finding[] masked = [.. findings.Select(finding => finding with { Error = Apply(finding.Error) })];
            return hidesMessages ? check with { Findings = masked, Description = string.Join<Finding>(' ', masked) } : check;
        }

        var isAboutServers = check.Name is "redis-coordination" or "redis-server";
        return isAboutServers ? check : check with { Description = ApplyAfterColon(check.Description) };
    }

    private MigrationStatus Apply(MigrationStatus migration) => migration with
    {
        Description = ApplyAfterColon(migration.Description)!,
        BlockingRecords = [.. migration.BlockingRecords.Select(record => record with { Reason = Apply(record.Reason)! })],
    };
}
