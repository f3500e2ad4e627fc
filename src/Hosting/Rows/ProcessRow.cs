using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Coordination;
using AspireRedis.Hosting.Commands;

namespace AspireRedis.Hosting.Rows;

/// <summary>Counts the unfinished processes of all types. The row is hidden until a service declares a process.</summary>
internal sealed class ProcessRow : StatusRow
{
    private volatile ProcessStore[] _stores = [];

    public ProcessRow(IDistributedApplicationBuilder application, string redis)
        : base($"{redis}-processes", "Processes", "Flow", "processes")
    {
        IsHidden = true;
        application.CreateResourceBuilder(this).AddCommand(
            "retry",
            "Retry stuck processes",
            (_, context) => RetryStuckAsync(context.CancellationToken),
            _ => true,
            new() { IconName = "ArrowRedo" });
    }

    public async Task UpdateAsync(RedisStore store, List<InstanceReport> reports, CancellationToken cancellationToken)
    {
        var types = reports.SelectMany(report => report.Processes).DistinctBy(type => type.Name);
        _stores = [.. types.Select(type => new ProcessStore(store, type))];
        var running = await CountAsync(ProcessStatus.Running);
        var waiting = await CountAsync(ProcessStatus.Waiting);
        var undoing = await CountAsync(ProcessStatus.Undoing);
        var stuck = await CountAsync(ProcessStatus.Stuck);

        IsHidden = _stores.Length == 0;
        Figures = $"running {running}, waiting {waiting}, undoing {undoing}, stuck {stuck}";
        Problem = stuck > 0 ? "Stuck" : FindProblem(reports);

        async Task<long> CountAsync(ProcessStatus status)
        {
            var counts = await Task.WhenAll(_stores.Select(one => one.CountAsync(status, cancellationToken: cancellationToken)));
            return counts.Sum();
        }
    }

    // Only the services know the time limits of their steps, so only they can find overdue processes.
    private static string? FindProblem(List<InstanceReport> reports)
    {
        var checks = reports.Where(report => report.IsRunning).SelectMany(report => report.FailedChecks);
        return checks.Any(check => check.Name == "processes") ? "Failed health check" : null;
    }

    private async Task<ExecuteCommandResult> RetryStuckAsync(CancellationToken token)
    {
        foreach (var store in _stores)
        {
            await store.RepairAllAsync(ProcessRepair.Retry, ProcessStatus.Stuck, step: null, token);
        }

        return CommandResults.Success();
    }
}
