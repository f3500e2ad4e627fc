using System.Globalization;

namespace AspireRedis.UpgradeService.Parts;

/// <summary>A job that is killed after its commit and must miss no occurrence, and a job for each tenant, of which one is paused.</summary>
internal sealed class Jobs : Part
{
    private const int PeriodSeconds = 3;

    private static IRecurringJobs All => Get<IRecurringJobs>();

    public override RedisAccessRules Allow(RedisAccessRules rules) => rules.Jobs("tick", "report");

    public override void Declare(RedisCoordinationBuilder redis, bool works)
    {
        if (works)
        {
            redis.AddRecurringJob<Tick>("tick", $"*/{PeriodSeconds} * * * * *", job => job.Missed = MissedOccurrences.RunAll);
            redis.AddRecurringJob<Report>("report", null);
        }
    }

    public override async Task BeginAsync()
    {
        await All.SetAsync("report", "acme", "H 2 29 2 *");
        await All.SetAsync("report", "bolt", "H 2 29 2 *");
        await All.PauseAsync("report", "bolt");
        await All.RunNowAsync("report", "acme");
        await EventuallyAsync("the reports that have succeeded", 1, CountReportsAsync);
        Notes.Add("reports", await DescribeReportsAsync());
        await UntilNotedAsync("hangs", "tick");
    }

    public override async Task FinishAsync()
    {
        Expect("the tenants' jobs", Notes.Of("reports")[0], await DescribeReportsAsync());
        await All.RunNowAsync("report", "acme");
        await EventuallyAsync("the reports that have succeeded", Run + 1, CountReportsAsync);
        var now = DateTimeOffset.UtcNow.ToUnixTimeSeconds();
        await EventuallyAsync("the job has caught up", true, async () => (await ReadTicksAsync()).Max() >= now);
    }

    public override async Task VerifyAsync()
    {
        var ticks = await ReadTicksAsync();
        var gaps = ticks.Zip(ticks.Skip(1), (earlier, later) => later - earlier);
        Expect("the seconds between two occurrences", PeriodSeconds, gaps.Distinct().Joined());
        Expect("the reports", Enumerable.Repeat("acme", Run + 1).Joined(), await TrailOfAsync("reports"));
    }

    private static async Task<long[]> ReadTicksAsync()
    {
        var ticks = await WordsOfAsync("ticks");
        return [.. ticks.Select(tick => long.Parse(tick, CultureInfo.InvariantCulture))];
    }

    private static async Task<int?> CountReportsAsync()
    {
        var job = await All.GetAsync("report", "acme");
        return job?.History.Count(run => run.Outcome == RecurringJobOutcome.Succeeded);
    }

    private static async Task<string> DescribeReportsAsync()
    {
        var jobs = await All.ListByNameAsync("report");
        var descriptions = jobs!.Items.Select(job => $"{job.Argument}/{job.Cron}/{job.TimeZone}/{job.IsPaused}/{job.NextRun:O}");
        return descriptions.Order(StringComparer.Ordinal).Joined();
    }

    private sealed class Tick : IRecurringJob
    {
        public async Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken)
        {
            await context.CommitAsync(tx => tx.AddWordAsync("ticks", context.Occurrence.ToUnixTimeSeconds()), cancellationToken);
            if (await ReadTicksAsync() is [_, _])
            {
                await HangAsync("tick");
            }
        }
    }

    private sealed class Report : IRecurringJob
    {
        public Task RunAsync(RecurringJobContext context, CancellationToken cancellationToken)
            => context.CommitAsync(tx => tx.AddWordAsync("reports", context.Argument!), cancellationToken);
    }
}
