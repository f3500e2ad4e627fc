using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using AspireRedis.Hosting.Commands;

namespace AspireRedis.Hosting.Rows;

/// <summary>Shows the sums for all streams of a consumer group. Its commands also apply to all of them.</summary>
internal sealed class GroupRow : StatusRow
{
    private const int MaxTenants = 10;

    private readonly RecentPeak _lag = new(PeakPeriod);
    private readonly RecentPeak _pending = new(PeakPeriod);
    private volatile ConsumerGroupStatus[] _streams = [];
    private RedisConsumerGroups _groups = null!;
    private IDeadLetters _deadLetters = null!;

    public GroupRow(IDistributedApplicationBuilder application, string redis, string group)
        : base($"{redis}-group-{group}", "Consumer group", "TextBulletListSquare", "overview")
    {
        var builder = application.CreateResourceBuilder(this);
        Add("pause", "Pause", "Pause", PauseAsync);
        Add("resume", "Resume", "Play", ResumeAsync);
        Add("requeue", "Requeue dead letters", "ArrowRedo", RequeueAsync);

        void Add(string name, string title, string icon, Func<ConsumerGroupStatus, CancellationToken, Task> changeAsync)
        {
            builder.AddCommand(name, title, RunAsync, _ => _streams.Length > 0, new() { IconName = icon });

            async Task<ExecuteCommandResult> RunAsync(GroupRow _, ExecuteCommandContext context)
            {
                await Task.WhenAll(_streams.Select(status => changeAsync(status, context.CancellationToken)));
                return CommandResults.Success();
            }
        }
    }

    public async Task UpdateAsync(
        ConsumerGroupStatus[] streams,
        IEnumerable<Finding> reported,
        IReadOnlyDictionary<string, DeadLetterCounts> deadLettersByStream,
        RedisConsumerGroups groups,
        IDeadLetters deadLetters,
        CancellationToken cancellationToken)
    {
        _groups = groups;
        _deadLetters = deadLetters;

        // The commands have no effect on the group of another program.
        _streams = Array.FindAll(streams, status => !status.IsExternal);

        // The status also counts the dead letters of the stream's other groups.
        var dead = streams.Sum(CountOwn);
        var more = streams.Any(status => deadLettersByStream[status.Stream].HasMore) ? "+" : "";
        var isLagKnown = streams.All(status => status.Lag is not null);
        var lag = isLagKnown ? Record(streams.Sum(status => status.Lag ?? 0), _lag) : "unknown";
        var pending = Record(streams.Sum(status => status.Pending), _pending);

        IsHidden = streams.Length == 0;
        Figures = $"lag {lag}, pending {pending}";
        if (_streams.Length == 0)
        {
            Figures += ", another program";
        }

        if (dead > 0)
        {
            // This figure comes first, because the dashboard cuts off a long text.
            Figures = $"dead letters {dead}{more}, {Figures}";
        }

        var limits = FindingLimits.OfObservers;
        var withOwnDeadLetters = streams.Where(status => CountOwn(status) > 0);
        List<Finding> current =
        [
            .. withOwnDeadLetters.SelectMany(status => StreamFindings.OfDeadLetters(status.Stream, status.DeadLetters, limits)),
            .. streams.SelectMany(status => GroupFindings.Of(status, limits)),
            .. await ExamineTenantsAsync(streams, groups, cancellationToken),
        ];
        Show(Finding.Merge(reported, current));

        int CountOwn(ConsumerGroupStatus status) => deadLettersByStream[status.Stream].Of(status.Group);
    }

    /// <summary>Reads only the tenants of delayed groups, so that the rows cost an idle Redis nothing more.</summary>
    private static async Task<List<Finding>> ExamineTenantsAsync(
        ConsumerGroupStatus[] streams, RedisConsumerGroups groups, CancellationToken cancellationToken)
    {
        List<Finding> findings = [];
        var delayed = streams.Where(status => status is { State: ConsumerGroupState.Delayed, IsExternal: false });
        foreach (var status in delayed.Where(status => status.MayHaveTenants))
        {
            var tenants = await groups.ListTenantsAsync(status.Stream, status.Group, MaxTenants, cancellationToken);
            findings.AddRange(tenants.Select(tenant => tenant.Examine(status)).OfType<Finding>());
        }

        return findings;
    }

    private static string Record(long value, RecentPeak peak)
    {
        peak.Record(value);
        return WithPeak(value, peak.Value);
    }

    private static InvalidOperationException NotFound(ConsumerGroupStatus status)
        => new($"The stream {status.Stream} has no consumer group {status.Group}.");

    private async Task PauseAsync(ConsumerGroupStatus status, CancellationToken token)
    {
        if (!await _groups.PauseAsync(status.Stream, status.Group, token))
        {
            throw NotFound(status);
        }
    }

    private async Task ResumeAsync(ConsumerGroupStatus status, CancellationToken token)
    {
        if (!await _groups.ResumeAsync(status.Stream, status.Group, token))
        {
            throw NotFound(status);
        }
    }

    private async Task RequeueAsync(ConsumerGroupStatus status, CancellationToken token)
    {
        var filter = new DeadLetterFilter { Groups = [status.Group] };
        string? cursor = null;
        var skipped = 0;
        do
        {
            var batch = await _deadLetters.RequeueAllAsync(status.Stream, filter, cursor, cancellationToken: token);
            cursor = batch.Next;
            skipped += batch.Skipped;
        }
        while (cursor is not null);

        if (skipped > 0)
        {
            throw new InvalidOperationException(
                $"The command has skipped {Finding.Count(skipped, "dead letter")} of {status.Stream}, because the give-up handler has "
                + "run. It has requeued all others. To requeue a compensated event, confirm that on the page for operators.");
        }
    }
}
