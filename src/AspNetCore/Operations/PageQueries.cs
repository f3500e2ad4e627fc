using System.Text.Json;
using AspireRedis.Coordination;
using Microsoft.AspNetCore.Http;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>Reads what the page shows. Each request does little work, and returns the cursor <c>next</c> for the rest.</summary>
/// <remarks>Names are query parameters, because ASP.NET Core cannot tell <c>%2F</c> from <c>%252F</c> in a path.</remarks>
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

    public async Task<object> OverviewAsync(bool mayAct, HttpContext context)
    {
        var scope = await ScopeAsync(context).ConfigureAwait(false);
        return new
        {
            Application = scope.Instances[0].Service,
            User = PageGate.NameOf(context.User),
            MayAct = mayAct,
            options.TraceUrl,
            scope.Instances,
            InstancesError = scope.Failure,
            Streams = await Task.WhenAll(scope.Events.Streams.OrderBy(stream => stream.Name, StringComparer.Ordinal)
                .Select(stream => DescribeAsync(scope, stream.Name, context.RequestAborted))).ConfigureAwait(false),
        };
    }

    public async Task<object> EventsAsync(HttpContext context)
    {
        var scope = await ScopeAsync(context).ConfigureAwait(false);
        var parameters = context.Request.Query;
        string? search = parameters["search"];
        var state = Enum.GetValues<EventState>().Cast<EventState?>()
            .FirstOrDefault(known => $"{known}".Equals(parameters["state"], StringComparison.OrdinalIgnoreCase))
            ?? throw new ArgumentException("The 'state' must be dead, pending, scheduled, waiting or done.");
        var isSingle = parameters["single"] == "true";
        var query = new EventQuery(scope.KnownStream(parameters["stream"]), parameters["group"], state, parameters["cursor"])
        {
            IsSingle = isSingle,
            IsWhole = isSingle || !string.IsNullOrEmpty(search),
            Id = parameters["id"],
            PartitionKey = parameters["partitionKey"],
        };
        List<object> items = [];
        var examined = 0;
        var length = 0L;
        await foreach (var (stored, cursor) in scope.Browser.ReadAsync(query, context.RequestAborted).ConfigureAwait(false))
        {
            // The value of a hidden field must not select an event. Otherwise, a viewer could confirm a guess.
            if (stored is not null && _mask.Matches(stored, search)
                && (query.Id is null || _mask.Apply(stored).Fields.Values.Contains(query.Id)))
            {
                items.Add(ViewOf(stored, cursor));
            }
            examined++;
            length += stored?.Fields.Values.Sum(value => value.Length) ?? 0;
            if (examined == MaxExamined || length > MaxExaminedLength || items.Count == MaxEvents)
            {
                return new { items, examined, Next = cursor };
            }
        }
        return new { items, examined, Next = (string?)null };
    }

    /// <summary>Returns the number of a stream's dead letters, and the <c>until</c> that limits an action to these dead letters.</summary>
    public async Task<object> DeadLettersAsync(HttpContext context)
    {
        var scope = await ScopeAsync(context).ConfigureAwait(false);
        var stream = scope.KnownStream(context.Request.Query["stream"]);
        // Counting comes second, so that the action never affects more dead letters than the operator has confirmed.
        var until = await scope.Letters.NewestAsync(stream, context.RequestAborted).ConfigureAwait(false);
        var sizes = await scope.Browser.DescribeAsync(stream, context.RequestAborted).ConfigureAwait(false);
        return new { Count = sizes.Dead, until };
    }

    /// <summary>Returns the records with an id, of the types that the application has allowed.</summary>
    public async Task<object> RecordsAsync(HttpContext context)
    {
        string? id = context.Request.Query["id"];
        ArgumentException.ThrowIfNullOrEmpty(id);
        var records = await Task.WhenAll(options.Records.Select(name => FindRecordAsync(name, id, context.RequestAborted)))
            .ConfigureAwait(false);
        return new { Items = records.OfType<object>() };
    }

    public async Task<object> JobsAsync(HttpContext context)
    {
        var scope = await ScopeAsync(context).ConfigureAwait(false);
        string name = context.Request.Query["name"]!;
        return await scope.Jobs.ListByNameAsync(name, context.Request.Query["cursor"], context.RequestAborted).ConfigureAwait(false)
            ?? throw PageProblem.NotFound($"No service has reported a recurring job '{name}'.");
    }

    public async Task<object> LocksAsync(HttpContext context)
        => await new LeaseFinder(Deployment).FindAsync(context.Request.Query["cursor"], context.RequestAborted).ConfigureAwait(false);

    public async Task<object> ServersAsync(HttpContext context) => new
    {
        Shards = await root.Value.Backend.Inspector.DescribeShardsAsync(context.RequestAborted)
            .ConfigureAwait(false),
        Memory = root.Value.Redis.Readings.Values
            .Select(reading => new { reading.Node, Used = reading.Memory, Max = reading.MaxMemory }),
        Failovers = Deployment.Primaries.SelectMany(primary => primary.Route?.Observer.Recent ?? []).OrderByDescending(report => report.At),
    };

    private static async Task<object> DescribeAsync(PageScope scope, string name, CancellationToken cancellationToken)
    {
        try
        {
            var consumers = scope.Groups;
            var (names, length, dead) = await scope.Browser.DescribeAsync(name, cancellationToken).ConfigureAwait(false);
            var scheduled = await consumers.CountScheduledAsync(name, cancellationToken).ConfigureAwait(false);
            // Another program may have created a group with a name that this library does not accept.
            var groups = await Task.WhenAll(names.Where(group => !string.IsNullOrWhiteSpace(group))
                .Select(group => consumers.DescribeAsync(name, group, cancellationToken))).ConfigureAwait(false);
            List<object> backlogs = [];
            foreach (var group in groups.OfType<ConsumerGroupStatus>().Select(status => status.Group))
            {
                var keys = await consumers.ListBacklogsAsync(name, group, MaxKeys, cancellationToken).ConfigureAwait(false);
                backlogs.AddRange(keys.Select(key => new { group, key.Key, key.Count, key.IsPaused }));
            }

            return new { name, length, dead, scheduled, Groups = groups.OfType<ConsumerGroupStatus>(), backlogs };
        }
        catch (Exception e) when (PageGate.IsOfRedis(e))
        {
            // A failed shard or a missing permission must not hide the other streams.
            return new { name, Error = e.Message };
        }
    }

    private async Task<object?> FindRecordAsync(string name, string id, CancellationToken cancellationToken)
    {
        try
        {
            var browser = new RecordBrowser(Deployment, root.Value.Backend.Storage);
            return await browser.FindAsync(name, id, cancellationToken).ConfigureAwait(false) is not { } found ? null
                : new { name, found.Partitions, Record = ViewOf(found.Record), History = found.History.Select(past => ViewOf(past)) };
        }
        catch (Exception e) when (e is InvalidDataException or JsonException || PageGate.IsOfRedis(e))
        {
            return new { name, Error = e.Message };
        }
    }

    private Task<PageScope> ScopeAsync(HttpContext context) => PageScope.ReadAsync(root.Value, context.RequestAborted);

    private object ViewOf(StoredEvent stored, string? cursor = null)
    {
        var shown = _mask.Apply(stored);
        return new
        {
            shown.Id, shown.At, shown.Group, shown.EntryId, shown.Deliveries, shown.Consumer, shown.StackTrace, shown.TraceId,
            shown.IsPartial, cursor,
            Error = Shorten(shown.Error),
            Fields = shown.Fields.Take(MaxFields).Select(field => new
            {
                Name = Shorten(field.Key), Value = Shorten(field.Value), IsMetadata = StreamFields.IsMetadata(field.Key),
                MayEdit = field.Value.Length <= MaxValueLength && _mask.MayEdit(field.Key, stored.Fields[field.Key]),
            }),
        };

        static string? Shorten(string? text) => text?.Length > MaxValueLength ? $"{text[..MaxValueLength]}… (shortened)" : text;
    }
}
