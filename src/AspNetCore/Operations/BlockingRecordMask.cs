using AspireRedis.Coordination;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>Removes the values of hidden fields from the reasons why records block a migration or a projection.</summary>
/// <remarks>A reason keeps the application's words only if the page has read all values of its record and its history.</remarks>
internal static class BlockingRecordMask
{
    // The page asks again every few seconds, and each record can have a long history.
    private const int MaxRecordsRead = 10;

    public static async Task<List<InstanceReport>> ApplyAsync(PageScope scope)
    {
        if (scope.Options.HiddenFields.Count == 0 || !scope.MayAct)
        {
            // The reports of a viewer contain no words of the application.
            return scope.Instances;
        }

        var records = scope.Instances
            .SelectMany(instance => instance.Migrations)
            .SelectMany(migration => migration.BlockingRecords)
            .Distinct()
            .Take(MaxRecordsRead)
            .ToList();
        var results = await Task.WhenAll(records.Select(record => RedactAsync(scope, record))).ConfigureAwait(false);
        var redacted = records.Zip(results).ToDictionary();
        return scope.Instances.ConvertAll(instance => instance with { Migrations = [.. instance.Migrations.Select(Apply)] });

        MigrationStatus Apply(MigrationStatus migration) => migration with
        {
            BlockingRecords = [.. migration.BlockingRecords.Select(record => redacted.GetValueOrDefault(record) ?? ErrorMask.Hide(record))],
        };
    }

    private static async Task<BlockingRecord> RedactAsync(PageScope scope, BlockingRecord record)
    {
        var found = await TryFindAsync(scope, record).ConfigureAwait(false);
        if (found is not { History: [] or [{ Id: "1" }, ..] })
        {
            return ErrorMask.Hide(record);
        }

        return record with { Reason = scope.Mask.Redact(record.Reason, [found.Record, .. found.History])! };
    }

    private static async Task<FoundRecord?> TryFindAsync(PageScope scope, BlockingRecord record)
    {
        // During an outage, each read would delay the page.
        if (record.RecordName is null || scope.Problem is not null)
        {
            return null;
        }

        try
        {
            return await scope.Records.FindAsync(record.RecordName, record.Id, scope.Aborted).ConfigureAwait(false);
        }
        catch (Exception e) when (PageProblem.IsOfOnePart(e))
        {
            return null;
        }
    }
}
