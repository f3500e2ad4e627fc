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
            ReadAsync(scope, "servers", "the servers", "servers", () => ExamineServersAsync(scope)),
            .. sagas.Select(type => ExamineSagasAsync(scope, type)),
            .. jobs.Select(name => ExamineJobsAsync(scope, name)),
        ];
        var ofParts = await Task.WhenAll(queries).ConfigureAwait(false);
        var findings = Finding.Distinct(ofParts.SelectMany(ofPart => ofPart));
        return new { Items = findings.Select(finding => FindingView.Of(finding, services: [], scope.Options.RunbooksUrl)) };
    }

    private static async Task<IEnumerable<Finding>> ReadAsync(
        PageScope scope, string id, string part, string view, Func<Task<IEnumerable<Finding>>> examineAsync)
    {
        try
        {
            var findings = await examineAsync().ConfigureAwait(false);
            return findings.Select(scope.Errors.Apply);
        }
        catch (Exception e) when (PageProblem.IsOfOnePart(e))
        {
            return [scope.Examine(e, id, part, view)];
        }
    }

    private static async Task<IEnumerable<Finding>> ExamineServersAsync(PageScope scope)
    {
        var shards = await scope.Redis.Inspector.DescribeShardsAsync(scope.Aborted).ConfigureAwait(false);
        var haveAllAnswered = shards.Count > 0 && shards.All(shard => shard.Status is not null);
        return haveAllAnswered ? [] : [ServiceFindings.Outage];
    }

    private static Task<IEnumerable<Finding>> ExamineSagasAsync(PageScope scope, SagaLayout type) => ReadAsync(
        scope,
        $"saga:{type.Name}",
        $"the saga {type.Name}",
        SagaFindings.View,
        () => SagaFindings.ExamineAsync(new SagaStore(scope.Store, type), scope.Aborted));

    private static Task<IEnumerable<Finding>> ExamineJobsAsync(PageScope scope, string name)
        => ReadAsync(scope, $"job:{name}", $"the job {name}", "jobs", () => scope.Jobs.ExamineAsync(name, scope.Aborted));
}
