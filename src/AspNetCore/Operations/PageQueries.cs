using AspireRedis.Coordination;
using Microsoft.AspNetCore.Http;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>
/// Reads what the page shows. Each request does little work, and returns the cursor <c>next</c> for the rest.
/// </summary>
/// <remarks>
/// Stream, group and job names are passed as query parameters, because ASP.NET Core cannot tell <c>%2F</c> from
/// <c>%252F</c> in a path.
/// </remarks>
internal static class PageQueries
{
    private const int MaxEvents = 50;
    private const int MaxExamined = 5_000;
    private const int MaxExaminedBytes = 8_000_000;
    private const int MaxFields = 500;
    private const int MaxValueLength = 10_000;

    public static async Task<object> GetOverviewAsync(PageScope scope)
    {
        // A standby has no primary to read from, so its page shows only the name of the active region.
        StreamOverview[] streams = [];
        List<FindingView> findings = [];
        if (scope.Standby is null)
        {
            var names = scope.Events.Streams.Select(stream => stream.Name).Order(StringComparer.Ordinal);
            streams = await Task.WhenAll(names.Select(name => StreamOverview.ReadAsync(scope, name))).ConfigureAwait(false);
            findings = await OverviewFindings.CollectAsync(scope, streams).ConfigureAwait(false);
        }

        return new
        {
            Application = scope.Instances[0].Service,
            User = scope.UserName,
            scope.MayAct,
            scope.Options.TraceUrl,
            Instances = await BlockingRecordMask.ApplyAsync(scope).ConfigureAwait(false),
            InstancesError = scope.Failure,
            scope.Standby,
            Streams = streams,
            Sagas = SagaLayout.ReportedBy(scope.Instances).Select(type => type.Name),
            Findings = findings,
        };
    }

    public static async Task<object> GetEventsAsync(PageScope scope)
    {
        var query = ParseEventQuery(scope);
        string? search = scope.Query["search"];
        scope.LogRead();

        List<object> items = [];
        var examined = 0;
        var examinedBytes = 0L;
        string? next = null;
        var events = scope.Browser.ReadAsync(query, scope.Aborted);
        await foreach (var (stored, cursor, size) in events.ConfigureAwait(false))
        {
            examined++;
            examinedBytes += size;
            if (stored is not null && scope.Mask.Matches(stored, search, query.Id))
            {
                items.Add(CreateView(scope.Mask, stored, cursor));
            }

            if (examined == MaxExamined || examinedBytes > MaxExaminedBytes || items.Count == MaxEvents)
            {
                next = cursor;
                break;
            }
        }

        return new { items, examined, next };
    }

    /// <summary>
    /// Returns the number of a stream's dead letters that match a group and a search, and the <c>until</c> that limits an action to these.
    /// With <c>compensated=true</c>, counts only the compensated ones.
    /// </summary>
    public static async Task<object> GetDeadLettersAsync(PageScope scope)
    {
        var stream = scope.RequireStream(scope.Require("stream"));

        // Reads 'until' before the count. In the reverse order, a dead letter that arrives in between would be requeued
        // or deleted, although it is not in the count that the operator confirms.
        var until = await scope.DeadLetters.NewestAsync(stream, scope.Aborted).ConfigureAwait(false);
        var request = new DeadLetterBatchRequest(stream, scope.Query["group"], scope.Query["search"], Until: until);
        var countsCompensated = scope.Query["compensated"] == "true";
        if (request is { Group: null, Search: null } && !countsCompensated)
        {
            var sizes = await scope.Browser.CountAsync(stream, scope.Aborted).ConfigureAwait(false);
            return new { Count = sizes.Dead, until };
        }

        if (request.Search is not null)
        {
            scope.LogRead();
        }

        var filter = PageActions.CreateFilter(scope, request) with { IsCompensated = countsCompensated ? true : null };
        var counted = await scope.DeadLetters.CountAsync(stream, filter, cursor: null, scope.Aborted).ConfigureAwait(false);
        return new { counted.Count, HasMore = counted.Next is not null, until };
    }

    /// <summary>Returns the number of a fairness key's unfinished events, and the <c>until</c> that limits a deletion to these.</summary>
    public static async Task<object> GetBacklogAsync(PageScope scope)
    {
        var stream = scope.RequireStream(scope.Require("stream"));
        var group = scope.Require("group");
        var key = scope.Require("key");
        var (count, until) = await scope.Groups.MeasureBacklogAsync(stream, group, key, scope.Aborted).ConfigureAwait(false);
        return new { count, until };
    }

    /// <summary>Returns the records with an id, of the types that the application has allowed.</summary>
    public static async Task<object> GetRecordsAsync(PageScope scope)
    {
        var id = scope.Require("id");
        scope.LogRead();

        var queries = scope.Options.Records.SelectMany(name => StoredNamesOf(scope, name)).Select(name => FindRecordAsync(scope, name, id));
        var records = await Task.WhenAll(queries).ConfigureAwait(false);
        return new { Items = records.OfType<object>() };
    }

    public static async Task<object> GetJobsAsync(PageScope scope)
    {
        var name = scope.Require("name");
        string? cursor = scope.Query["cursor"];
        var search = scope.Query["search"].ToString();

        try
        {
            var jobs = await scope.Jobs.SearchAsync(name, search, cursor, scope.Aborted).ConfigureAwait(false)
                ?? throw scope.NotReported($"a recurring job '{name}'");
            return new { Items = jobs.Items.Select(scope.Errors.Apply).Select(CreateView).ToList(), jobs.Next };
        }
        catch (Exception e) when (PageProblem.IsAboutRedis(e) || e is InvalidDataException)
        {
            throw new PageProblem(StatusCodes.Status503ServiceUnavailable, scope.Explain(e, $"the job {name}"));
        }
    }

    public static async Task<object> GetLocksAsync(PageScope scope)
    {
        var finder = new LeaseFinder(scope.Redis.Deployment, scope.Redis.Instances.CountWaitersAsync);
        return await finder.FindAsync(scope.Query["cursor"], scope.Aborted).ConfigureAwait(false);
    }

    public static async Task<object> GetServersAsync(PageScope scope)
    {
        var inspector = scope.Redis.Inspector;
        var shards = await inspector.DescribeShardsAsync(scope.Aborted).ConfigureAwait(false);
        var memory = scope.Redis.Readings.Values.Select(reading => new
        {
            reading.Node,
            Used = reading.Memory,
            Max = reading.MaxMemory,
        });
        var failovers = scope.Redis.Deployment.Primaries
            .SelectMany(primary => primary.Route?.Observer.Recent ?? [])
            .OrderByDescending(report => report.At);

        return new { shards, memory, failovers };
    }

    private static EventQuery ParseEventQuery(PageScope scope)
    {
        var parameters = scope.Query;
        var state = scope.Parse<EventState>("state");
        var stream = scope.RequireStream(scope.Require("stream"));
        var isSingle = parameters["single"] == "true";
        string? search = parameters["search"];

        return new EventQuery(stream, parameters["group"], state, parameters["cursor"])
        {
            IsSingle = isSingle,
            IsWhole = isSingle || !string.IsNullOrEmpty(search),
            Id = parameters["id"],
            FairnessKey = parameters["key"],
            DueBy = parameters["overdue"] == "true" ? scope.Store.Clock.GetUtcNow() : null,
            PartitionKey = parameters["partitionKey"],
        };
    }

    private static string? Shorten(string? text)
    {
        if (text is null || text.Length <= MaxValueLength)
        {
            return text;
        }

        return $"{text[..MaxValueLength]}… (shortened)";
    }

    /// <summary>Returns the name of a record type or, for a projection, the name of each version that a service has reported.</summary>
    private static IEnumerable<string> StoredNamesOf(PageScope scope, string name)
    {
        return scope.Instances
            .SelectMany(instance => instance.Groups)
            .Select(own => own.Group)
            .Where(group => group.StartsWith(name + RecordType.VersionMark, StringComparison.Ordinal))
            .Distinct()
            .Order(StringComparer.Ordinal)
            .DefaultIfEmpty(name);
    }

    private static async Task<object?> FindRecordAsync(PageScope scope, string name, string id)
    {
        try
        {
            if (await scope.Records.FindAsync(name, id, scope.Aborted).ConfigureAwait(false) is not { } found)
            {
                return null;
            }

            return new
            {
                Name = name,
                found.Partitions,
                Record = CreateView(scope.Mask, found.Record),
                History = found.History.Select(past => CreateView(scope.Mask, past)),
            };
        }
        catch (Exception e) when (PageProblem.IsOfOnePart(e))
        {
            return new { name, Error = scope.Explain(e, $"the records of the type {name}") };
        }
    }

    private static object CreateView(RecurringJobStatus job)
        => new { job.Name, job.Argument, job.Cron, job.TimeZone, job.IsPaused, job.NextRun, job.RequestedAt, job.History };

    private static object CreateView(FieldMask mask, StoredEvent stored, string? cursor = null)
    {
        var shown = mask.Apply(stored);
        var fields = shown.Fields.Take(MaxFields).Select(field => new
        {
            Name = Shorten(field.Key),
            Value = Shorten(field.Value),
            IsMetadata = StreamFields.IsMetadata(field.Key),
            MayEdit = field.Value.Length <= MaxValueLength && mask.MayEdit(field.Key, stored.Fields[field.Key]),
        });

        var discriminator = JsonField.DiscriminatorIn(stored.Fields.GetValueOrDefault(StreamFields.Json));
        var jsonFields = shown.JsonFields.Take(MaxFields).ToLookup(field => field.Key == discriminator);
        return new
        {
            shown.Id,
            shown.At,
            shown.Group,
            shown.EntryId,
            shown.Deliveries,
            shown.Consumer,
            shown.StackTrace,
            shown.TraceId,
            shown.IsPartial,
            IsCompensated = stored.Fields.ContainsKey(StreamFields.Compensated),
            Cursor = cursor,
            Error = Shorten(shown.Error),
            Fields = fields,
            Subtype = Shorten(jsonFields[true].FirstOrDefault().Value),
            JsonFields = jsonFields[false].Select(field => new { Name = Shorten(field.Key), Value = Shorten(field.Value) }),
        };
    }
}
