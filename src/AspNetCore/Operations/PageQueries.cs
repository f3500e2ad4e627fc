using System.Text.Json;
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
internal sealed class PageQueries(Lazy<DeploymentRoot> root, OperatorPageOptions options)
{
    private const int MaxEvents = 50;
    private const int MaxKeys = 10;
    private const int MaxExamined = 5_000;
    private const int MaxExaminedLength = 8_000_000;
    private const int MaxFields = 500;
    private const int MaxValueLength = 10_000;

    private readonly FieldMask _mask = new(options.HiddenFields);

    private RedisDeployment Deployment => root.Value.Redis.Deployment;

    public async Task<object> GetOverviewAsync(bool mayAct, HttpContext context)
    {
        var scope = await ReadScopeAsync(context).ConfigureAwait(false);
        var queries = scope.Events.Streams
            .OrderBy(stream => stream.Name, StringComparer.Ordinal)
            .Select(stream => DescribeStreamAsync(scope, stream.Name, context.RequestAborted));
        var streams = await Task.WhenAll(queries).ConfigureAwait(false);

        return new
        {
            Application = scope.Instances[0].Service,
            User = PageGate.GetUserName(context.User),
            MayAct = mayAct,
            options.TraceUrl,
            scope.Instances,
            InstancesError = scope.Failure,
            Streams = streams,
        };
    }

    public async Task<object> GetEventsAsync(HttpContext context)
    {
        var scope = await ReadScopeAsync(context).ConfigureAwait(false);
        var query = ParseEventQuery(scope, context.Request.Query);
        string? search = context.Request.Query["search"];

        List<object> items = [];
        var examined = 0;
        var examinedLength = 0L;
        string? next = null;
        var events = scope.Browser.ReadAsync(query, context.RequestAborted);
        await foreach (var (stored, cursor) in events.ConfigureAwait(false))
        {
            examined++;
            examinedLength += stored?.Fields.Values.Sum(value => value.Length) ?? 0;
            if (stored is not null && Matches(stored, search, query.Id))
            {
                items.Add(CreateView(stored, cursor));
            }

            if (examined == MaxExamined || examinedLength > MaxExaminedLength || items.Count == MaxEvents)
            {
                next = cursor;
                break;
            }
        }

        return new { items, examined, next };
    }

    /// <summary>
    /// Returns the number of a stream's dead letters, and the <c>until</c> that limits an action to these dead letters.
    /// </summary>
    public async Task<object> GetDeadLettersAsync(HttpContext context)
    {
        var scope = await ReadScopeAsync(context).ConfigureAwait(false);
        var stream = scope.RequireStream(context.Request.Query["stream"]);

        // Reads 'until' before the count. In the reverse order, a dead letter that arrives in between would be requeued
        // or deleted, although it is not in the count that the operator confirms.
        var until = await scope.DeadLetters.NewestAsync(stream, context.RequestAborted).ConfigureAwait(false);
        var sizes = await scope.Browser.DescribeAsync(stream, context.RequestAborted).ConfigureAwait(false);
        return new { Count = sizes.Dead, until };
    }

    /// <summary>Returns the records with an id, of the types that the application has allowed.</summary>
    public async Task<object> GetRecordsAsync(HttpContext context)
    {
        string? id = context.Request.Query["id"];
        ArgumentException.ThrowIfNullOrEmpty(id);

        var queries = options.Records.Select(name => FindRecordAsync(name, id, context.RequestAborted));
        var records = await Task.WhenAll(queries).ConfigureAwait(false);
        return new { Items = records.OfType<object>() };
    }

    public async Task<object> GetJobsAsync(HttpContext context)
    {
        var scope = await ReadScopeAsync(context).ConfigureAwait(false);
        string name = context.Request.Query["name"]!;
        string? cursor = context.Request.Query["cursor"];

        var jobs = await scope.Jobs.ListByNameAsync(name, cursor, context.RequestAborted).ConfigureAwait(false);
        return jobs ?? throw PageProblem.NotFound($"No service has reported a recurring job '{name}'.");
    }

    public async Task<object> GetLocksAsync(HttpContext context)
    {
        var finder = new LeaseFinder(Deployment);
        return await finder.FindAsync(context.Request.Query["cursor"], context.RequestAborted).ConfigureAwait(false);
    }

    public async Task<object> GetServersAsync(HttpContext context)
    {
        var inspector = root.Value.Backend.Inspector;
        var shards = await inspector.DescribeShardsAsync(context.RequestAborted).ConfigureAwait(false);
        var memory = root.Value.Redis.Readings.Values.Select(reading => new
        {
            reading.Node,
            Used = reading.Memory,
            Max = reading.MaxMemory,
        });
        var failovers = Deployment.Primaries
            .SelectMany(primary => primary.Route?.Observer.Recent ?? [])
            .OrderByDescending(report => report.At);

        return new { shards, memory, failovers };
    }

    private static EventQuery ParseEventQuery(PageScope scope, IQueryCollection parameters)
    {
        var state = ParseState(parameters["state"]);
        var stream = scope.RequireStream(parameters["stream"]);
        var isSingle = parameters["single"] == "true";
        string? search = parameters["search"];

        return new EventQuery(stream, parameters["group"], state, parameters["cursor"])
        {
            IsSingle = isSingle,
            IsWhole = isSingle || !string.IsNullOrEmpty(search),
            Id = parameters["id"],
            PartitionKey = parameters["partitionKey"],
        };
    }

    // Enum.TryParse would also accept numbers and lists.
    private static EventState ParseState(string? text)
    {
        foreach (var state in Enum.GetValues<EventState>())
        {
            if (state.ToString().Equals(text, StringComparison.OrdinalIgnoreCase))
            {
                return state;
            }
        }

        throw new ArgumentException("The 'state' must be dead, pending, scheduled, waiting or done.");
    }

    private static async Task<object> DescribeStreamAsync(
        PageScope scope,
        string name,
        CancellationToken cancellationToken)
    {
        try
        {
            var consumers = scope.Groups;
            var (groupNames, length, dead) = await scope.Browser
                .DescribeAsync(name, cancellationToken)
                .ConfigureAwait(false);
            var scheduled = await consumers.CountScheduledAsync(name, cancellationToken).ConfigureAwait(false);

            // Another program may have created a group with a name that this library does not accept.
            var queries = groupNames
                .Where(group => !string.IsNullOrWhiteSpace(group))
                .Select(group => consumers.DescribeAsync(name, group, cancellationToken));
            var statuses = await Task.WhenAll(queries).ConfigureAwait(false);
            var groups = statuses.OfType<ConsumerGroupStatus>().ToList();

            List<object> backlogs = [];
            foreach (var status in groups)
            {
                var keys = await consumers
                    .ListBacklogsAsync(name, status.Group, MaxKeys, cancellationToken)
                    .ConfigureAwait(false);
                backlogs.AddRange(keys.Select(key => new { status.Group, key.Key, key.Count, key.IsPaused }));
            }

            return new { name, length, dead, scheduled, groups, backlogs };
        }
        catch (Exception e) when (PageGate.IsRedisProblem(e))
        {
            // A failed shard or a missing permission must not hide the other streams.
            return new { name, Error = e.Message };
        }
    }

    private static string? Shorten(string? text)
    {
        if (text is null || text.Length <= MaxValueLength)
        {
            return text;
        }

        return $"{text[..MaxValueLength]}… (shortened)";
    }

    private bool Matches(StoredEvent stored, string? search, string? id)
    {
        if (!_mask.Matches(stored, search))
        {
            return false;
        }

        // The value of a hidden field must not select an event. Otherwise, a viewer could confirm a guess.
        return id is null || _mask.Apply(stored).Fields.Values.Contains(id);
    }

    private async Task<object?> FindRecordAsync(string name, string id, CancellationToken cancellationToken)
    {
        try
        {
            var browser = new RecordBrowser(Deployment, root.Value.Backend.Storage);
            if (await browser.FindAsync(name, id, cancellationToken).ConfigureAwait(false) is not { } found)
            {
                return null;
            }

            return new
            {
                Name = name,
                found.Partitions,
                Record = CreateView(found.Record),
                History = found.History.Select(past => CreateView(past)),
            };
        }
        catch (Exception e) when (e is InvalidDataException or JsonException || PageGate.IsRedisProblem(e))
        {
            return new { name, Error = e.Message };
        }
    }

    private Task<PageScope> ReadScopeAsync(HttpContext context) => PageScope.ReadAsync(root.Value, context.RequestAborted);

    private object CreateView(StoredEvent stored, string? cursor = null)
    {
        var shown = _mask.Apply(stored);
        var fields = shown.Fields.Take(MaxFields).Select(field => new
        {
            Name = Shorten(field.Key),
            Value = Shorten(field.Value),
            IsMetadata = StreamFields.IsMetadata(field.Key),
            MayEdit = field.Value.Length <= MaxValueLength && _mask.MayEdit(field.Key, stored.Fields[field.Key]),
        });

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
            Cursor = cursor,
            Error = Shorten(shown.Error),
            Fields = fields,
        };
    }
}
