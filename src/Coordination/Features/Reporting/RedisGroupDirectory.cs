using System.Text.Json;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Takes the running groups from the reports of the instances, and keeps each service's groups in a hash.</summary>
internal sealed class RedisGroupDirectory(RedisDeployment deployment, InstanceReports instances) : IGroupDirectory
{
    /// <summary>Gets the script that sets a field of a hash, or deletes it, even if Redis is full.</summary>
    public static RedisScript ChangeScript { get; } = RedisScript.Load<RedisGroupDirectory>("change-known-group", repeatable: true);

    public async Task<ActiveGroups> ListActiveAsync(CancellationToken cancellationToken)
    {
        var reports = await instances.ReadAllAsync(cancellationToken).ConfigureAwait(false);

        // Before this instance's first report, the newest report can be from an instance that crashed long ago.
        var running = reports.Where(report => report.IsRunning && report.IsRecent);
        return new ActiveGroups([.. running.SelectMany(GroupsOf)], instances.IsComplete(reports));
    }

    public async Task<List<KnownGroup>> ListKnownAsync(string service, CancellationToken cancellationToken)
    {
        var key = deployment.UserKeys.GroupsOf(service);
        var values = await deployment.RunAsync(
            key,
            database => database.HashValuesAsync(key, CommandFlags.DemandMaster),
            repeatable: true,
            cancellationToken).ConfigureAwait(false);
        return [.. values.Select(Parse).OfType<KnownGroup>()];
    }

    public Task RememberAsync(string service, KnownGroup group, CancellationToken cancellationToken)
        => ChangeAsync(service, group, JsonSerializer.Serialize(group, ReportJson.Default.KnownGroup), cancellationToken);

    public Task ForgetAsync(string service, KnownGroup group, CancellationToken cancellationToken)
        => ChangeAsync(service, group, json: "", cancellationToken);

    public static IEnumerable<ServiceGroup> GroupsOf(InstanceReport report)
    {
        var classes = (report.Classes ?? []).ToLookup(handler => handler.Group);
        var groupsAndLeaders = report.Groups.Union(classes.Select(ofGroup => ofGroup.Key));
        return groupsAndLeaders.Select(Describe);

        ServiceGroup Describe(ConsumerGroupRegistration group)
        {
            var handlers = classes[group].ToList();
            return new ServiceGroup(report.Service, group, [.. handlers.Select(handler => handler.Name)])
            {
                Program = handlers.FirstOrDefault()?.Program,
                CurrentClasses = [.. handlers.Where(handler => !handler.IsFormer).Select(handler => handler.Name)],
            };
        }
    }

    /// <returns>null for a value that this version cannot read, so that it does not hide the others.</returns>
    private static KnownGroup? Parse(RedisValue value)
    {
        try
        {
            return JsonSerializer.Deserialize(value.ToString(), ReportJson.Default.KnownGroup);
        }
        catch (Exception e) when (e is JsonException or ArgumentException)
        {
            return null;
        }
    }

    private Task<RedisResult> ChangeAsync(string service, KnownGroup group, string json, CancellationToken cancellationToken)
    {
        var field = $"{group.Stream.Name}:{StreamKeys.Escape(group.Group)}";
        return deployment.EvaluateAsync(ChangeScript, [deployment.UserKeys.GroupsOf(service)], [field, json], cancellationToken);
    }
}
