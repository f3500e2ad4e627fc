using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Coordination;
using AspireRedis.Hosting.Commands;

namespace AspireRedis.Hosting.Rows;

/// <summary>Counts the unfinished sagas of all types. The row is hidden until a service declares a saga.</summary>
internal sealed class SagaRow : StatusRow
{
    private volatile SagaStore[] _stores = [];

    public SagaRow(IDistributedApplicationBuilder application, string redis)
        : base($"{redis}-sagas", "Sagas", "Flow", "sagas")
    {
        IsHidden = true;
        application.CreateResourceBuilder(this).AddCommand(
            "retry",
            "Retry stuck sagas",
            (_, context) => RetryStuckAsync(context.CancellationToken),
            _ => true,
            new() { IconName = "ArrowRedo" });
    }

    public async Task UpdateAsync(RedisStore store, List<InstanceReport> reports, CancellationToken cancellationToken)
    {
        var types = SagaLayout.ReportedBy(reports).DistinctBy(type => type.Name);
        _stores = [.. types.Select(type => new SagaStore(store, type))];
        var running = await CountAsync(SagaStatus.Running);
        var waiting = await CountAsync(SagaStatus.Waiting);
        var undoing = await CountAsync(SagaStatus.Undoing);
        var stuck = await CountByTypeAsync(SagaStatus.Stuck);

        IsHidden = _stores.Length == 0;
        Figures = $"running {running}, waiting {waiting}, undoing {undoing}, stuck {stuck.Sum()}";
        var current = _stores.Zip(stuck, (one, count) => SagaFindings.OfStuck(one.Type, count));

        // Only the services know the time limits of their steps, so only they can find overdue sagas.
        var reported = reports.SelectMany(report => report.ListFindings()).Where(finding => finding.View == SagaFindings.View);
        Show(Finding.Merge(reported, current.SelectMany(findings => findings)));

        Task<long[]> CountByTypeAsync(SagaStatus status)
            => Task.WhenAll(_stores.Select(one => one.CountAsync(status, cancellationToken: cancellationToken)));

        async Task<long> CountAsync(SagaStatus status) => (await CountByTypeAsync(status)).Sum();
    }

    private async Task<ExecuteCommandResult> RetryStuckAsync(CancellationToken token)
    {
        foreach (var store in _stores)
        {
            await store.RepairAllAsync(SagaRepair.Retry, SagaStatus.Stuck, step: null, token);
        }

        return CommandResults.Success();
    }
}
