using AspireRedis.Coordination;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>Reads what the page shows. Each request does little work, and returns the cursor <c>next</c> for the rest.</summary>
/// <remarks>Names are query parameters, because ASP.NET Core cannot tell <c>%2F</c> from <c>%252F</c> in a path.</remarks>
internal sealed class PageQueries(IServiceProvider services, OperatorPageOptions options)
{
    private const int MaxEvents = 50;
    private const int MaxExamined = 5_000;
    private const int MaxFields = 500;
    private const int MaxValueLength = 10_000;

    private readonly FieldMask _mask = new(options.HiddenFields);

    private RedisDeployment Deployment => services.GetRequiredService<RedisDeployment>();

    private EventTypes Events => services.GetRequiredService<EventTypes>();

    /// <summary>Limits the page to the streams that the application uses, so that it cannot read other data in the same Redis.</summary>
    public static string KnownStream(IServiceProvider services, string? name)
        => services.GetRequiredService<EventTypes>().Streams.Any(stream => stream.Name == name) ? name!
            : throw PageProblem.NotFound($"This service uses no stream named '{name}'.");

    public async Task<object> OverviewAsync(bool mayAct, HttpContext context) => new
    {
        Application = services.GetRequiredService<IHostEnvironment>().ApplicationName,
        User = PageGate.NameOf(context.User),
        MayAct = mayAct,
        options.TraceUrl,
        Jobs = services.GetRequiredService<JobStore>().Jobs.Select(job => job.Name),
        Streams = await Task.WhenAll(Events.Streams.Select(stream => stream.Name).Order(StringComparer.Ordinal)
            .Select(stream => DescribeAsync(stream, context.RequestAborted))).ConfigureAwait(false),
    };

    public async Task<object> EventsAsync(HttpContext context)
    {
        var query = context.Request.Query;
        var state = Enum.GetValues<EventState>().Cast<EventState?>()
            .FirstOrDefault(known => $"{known}".Equals(query["state"], StringComparison.OrdinalIgnoreCase))
            ?? throw new ArgumentException("The 'state' must be dead, pending, scheduled, waiting or done.");
        List<object> items = [];
        (var examined, string? next) = (0, null);
        await foreach (var (stored, cursor) in new EventBrowser(Deployment, Events).ReadAsync(
            KnownStream(services, query["stream"]), query["group"], state, query["cursor"], context.RequestAborted).ConfigureAwait(false))
        {
            if (stored is not null && _mask.Matches(stored, query["search"]))
            {
                items.Add(ViewOf(stored));
            }
            if (++examined == MaxExamined || items.Count == MaxEvents)
            {
                next = cursor;
                break;
            }
        }
        return new { items, examined, next };
    }

    public async Task<object> JobsAsync(HttpContext context)
        => await services.GetRequiredService<IRecurringJobs>()
            .ListByNameAsync(context.Request.Query["name"]!, context.Request.Query["cursor"], context.RequestAborted).ConfigureAwait(false)
            ?? throw PageProblem.NotFound($"This service has no recurring job '{context.Request.Query["name"]}'.");

    public async Task<object> LocksAsync(HttpContext context)
        => await new LeaseFinder(Deployment).FindAsync(context.Request.Query["cursor"], context.RequestAborted).ConfigureAwait(false);

    public async Task<object> ServersAsync(HttpContext context) => new
    {
        Shards = await services.GetRequiredService<IDeploymentInspector>().DescribeShardsAsync(context.RequestAborted)
            .ConfigureAwait(false),
        Failovers = Deployment.Primaries.SelectMany(primary => primary.Route?.Observer.Recent ?? []).OrderByDescending(report => report.At),
    };

    private async Task<object> DescribeAsync(string name, CancellationToken cancellationToken)
    {
        try
        {
            var consumers = services.GetRequiredService<IConsumerGroups>();
            var (names, length, dead) = await new EventBrowser(Deployment, Events).DescribeAsync(name, cancellationToken)
                .ConfigureAwait(false);
            var scheduled = await consumers.CountScheduledAsync(name, cancellationToken).ConfigureAwait(false);
            // Another program may have created a group with a name that this library does not accept.
            var groups = await Task.WhenAll(names.Where(group => !string.IsNullOrWhiteSpace(group))
                .Select(group => consumers.DescribeAsync(name, group, cancellationToken))).ConfigureAwait(false);
            return new { name, length, dead, scheduled, Groups = groups.OfType<ConsumerGroupStatus>() };
        }
        catch (Exception e) when (PageGate.IsOfRedis(e))
        {
            // A failed shard or a missing permission must not hide the other streams.
            return new { name, Error = e.Message };
        }
    }

    private object ViewOf(StoredEvent stored)
    {
        var shown = _mask.Apply(stored);
        return new
        {
            shown.Id, shown.At, shown.Group, shown.EntryId, shown.Deliveries, shown.Consumer, shown.StackTrace, shown.TraceId,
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
