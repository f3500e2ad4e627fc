using AspireRedis.Coordination;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>Collects the findings about servers, sagas and jobs. A part that cannot be read hides no other part.</summary>
internal static class OtherFindings
{
    public static async Task<object> GetAsync(PageScope scope)
    {
        var sagas = SagaLayout.ReportedBy(scope.Instances).DistinctBy(type => type.Name);
        var jobs = scope.Instances.SelectMany(instance => instance.Jobs).Select(job => job.Name).Distinct();
        Task<IEnumerable<Finding>>[] queries =
        [
            ReadAsync(scope, "servers", "servers", () => ExamineServersAsync(scope)),
            .. sagas.Select(type => ReadAsync(scope, $"saga {type.Name}", "sagas", () => ExamineSagasAsync(scope, type))),
            .. jobs.Select(name => ReadAsync(scope, $"job {name}", "jobs", () => scope.Jobs.ExamineAsync(name, scope.Aborted))),
        ];
        var ofParts = await Task.WhenAll(queries).ConfigureAwait(false);
        var findings = Finding.Distinct(ofParts.SelectMany(ofPart => ofPart));
        return new { Items = findings.Select(finding => FindingView.Of(finding, services: [])) };
    }

    private static async Task<IEnumerable<Finding>> ReadAsync(
        PageScope scope, string part, string view, Func<Task<IEnumerable<Finding>>> examineAsync)
    {
        try
        {
            return await examineAsync().ConfigureAwait(false);
        }
        catch (Exception e) when (PageProblem.IsOfOnePart(e))
        {
            return [ServiceFindings.OfUnreadable(part, scope.Explain(e, $"the {part}"), view)];
        }
    }

    private static async Task<IEnumerable<Finding>> ExamineServersAsync(PageScope scope)
    {
        var shards = await scope.Redis.Inspector.DescribeShardsAsync(scope.Aborted).ConfigureAwait(false);
        var haveAllAnswered = shards.Count > 0 && shards.All(shard => shard.Status is not null);
        return haveAllAnswered ? [] : [ServiceFindings.Outage];
    }

    private static async Task<IEnumerable<Finding>> ExamineSagasAsync(PageScope scope, SagaLayout type)
    {
        var store = new SagaStore(scope.Store, type);
        var stuck = await store.CountAsync(SagaStatus.Stuck, cancellationToken: scope.Aborted).ConfigureAwait(false);
        return WorkflowFindings.Of("saga", type.Name, stuck, overdue: 0);
    }
}
