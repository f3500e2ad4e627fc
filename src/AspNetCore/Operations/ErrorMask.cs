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

    /// <summary>Masks the reason for the undo of a saga, unless the library has given it.</summary>
    public string? ApplyToReason(string? reason) => SagaNotes.IsOwnReason(reason) ? reason : Apply(reason);

    public SagaEntry Apply(SagaEntry entry) => entry with { Text = SagaNotes.ReplaceQuote(entry.Text, quote => ApplyToReason(quote)!) };

    public Finding Apply(Finding finding) => finding with { Error = Apply(finding.Error) };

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

    public InstanceReport Apply(InstanceReport report)
    {
        if (!hidesMessages)
        {
            return report;
        }

        return report with
        {
            FailedChecks = [.. report.FailedChecks.Select(Apply)],
            Migrations = [.. report.Migrations.Select(Apply)],
        };
    }

    /// <summary>Returns a record with only the library's words, whatever the user may see.</summary>
    public static BlockingRecord Hide(BlockingRecord record) => record with { Reason = record.Summary ?? FieldMask.Hidden };

    [GeneratedRegex(@"^[\w.+]*Exception(?=: |`| \(|\r?\n|$)")]
    private static partial Regex ExceptionType();

    private FailedCheck Apply(FailedCheck check)
    {
        if (check.Findings is not { } findings)
        {
            return check with { Description = Apply(check.Description) };
        }

        var masked = Array.ConvertAll(findings, Apply);
        return check with { Findings = masked, Description = string.Join<Finding>(' ', masked) };
    }

    private MigrationStatus Apply(MigrationStatus migration)
    {
        var summary = migration.Summary ?? FieldMask.Hidden;
        var masked = MigrationStatus.Of(migration.RecordName, migration.State, summary, Apply(migration.Error));
        return masked with { CheckedRecords = migration.CheckedRecords, BlockingRecords = [.. migration.BlockingRecords.Select(Hide)] };
    }
}
