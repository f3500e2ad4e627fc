using System.Text.Json.Serialization;
using AspireRedis.Coordination;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>The figures of a stream and its groups, or the reason why they cannot be read.</summary>
internal sealed record StreamOverview(string Name)
{
    private const int MaxKeys = 10;

    [JsonIgnore]
    public Finding? Problem { get; private init; }

    public string? Error => Problem?.Error ?? Problem?.Text;

    /// <summary>Gets the name of the saga type whose messages the stream has; null for a stream of the application.</summary>
    public string? Saga { get; private init; }

    /// <summary>Gets the Redis keys of the first and the last partition, or the only key.</summary>
    public IReadOnlyList<string> Keys { get; private init; } = [];

    public long Length { get; private init; }

    public long Dead { get; private init; }

    /// <summary>Gets the id of the newest dead letter in each partition. A requeue that fails again leaves the count unchanged.</summary>
    public IReadOnlyList<string> NewestDead { get; private init; } = [];

    /// <summary>Gets a value indicating whether a service declares a fairness key for the stream's events.</summary>
    public bool HasTenants { get; private init; }

    public long Scheduled { get; private init; }

    public IReadOnlyList<ConsumerGroupStatus> Groups { get; private init; } = [];

    /// <summary>Gets the largest, the paused and the held fairness keys of each group.</summary>
    public IReadOnlyList<object> Backlogs { get; private init; } = [];

    [JsonIgnore]
    public IReadOnlyList<Finding> TenantFindings { get; private init; } = [];

    public static async Task<StreamOverview> ReadAsync(PageScope scope, string name)
    {
        try
        {
            var consumers = scope.Groups;
            var (length, dead) = await scope.Browser.CountAsync(name, scope.Aborted).ConfigureAwait(false);
            var newestDead = dead == 0 ? [] : await scope.DeadLetters.NewestAsync(name, scope.Aborted).ConfigureAwait(false);
            var scheduled = await consumers.CountScheduledAsync(name, scope.Aborted).ConfigureAwait(false);
            var groups = await ReadGroupsAsync(scope, name).ConfigureAwait(false);

            List<object> backlogs = [];
            List<Finding> tenantFindings = [];
            foreach (var status in groups.Where(group => group.MayHaveTenants))
            {
                var tenants = await consumers.ListTenantsAsync(name, status.Group, MaxKeys, scope.Aborted).ConfigureAwait(false);
                backlogs.AddRange(tenants.Select(tenant => CreateView(status.Group, tenant)));
                tenantFindings.AddRange(tenants.Select(tenant => tenant.Examine(status)).OfType<Finding>());
            }

            var parts = scope.Events.StreamOf(name).Parts;
            return new StreamOverview(name)
            {
                Saga = scope.SagaOf(name),
                Keys = parts.Count == 1 ? [parts[0].Key] : [parts[0].Key, parts[^1].Key],
                Length = length,
                Dead = dead,
                NewestDead = newestDead,
                HasTenants = scope.Instances.Exists(instance => instance.StreamsWithTenants?.Contains(name) == true),
                Scheduled = scheduled,
                Groups = groups,
                Backlogs = backlogs,
                TenantFindings = tenantFindings,
            };
        }
        catch (Exception e) when (PageProblem.IsOfOnePart(e))
        {
            // A failed shard or a missing permission must not hide the other streams.
            return new StreamOverview(name) { Problem = scope.Examine(e, $"stream:{name}", $"the stream {name}", "events") };
        }
    }

    private static async Task<ConsumerGroupStatus[]> ReadGroupsAsync(PageScope scope, string name)
    {
        var statuses = await scope.Redis.GroupMonitor.ReadAsync(scope.Events.StreamOf(name), scope.Aborted).ConfigureAwait(false);

        // Another program may have created a group with a name that this library does not accept.
        var named = statuses.Where(status => !string.IsNullOrWhiteSpace(status.Group));
        return await Task.WhenAll(named.Select(AddConsumersAsync)).ConfigureAwait(false);

        async Task<ConsumerGroupStatus> AddConsumersAsync(ConsumerGroupStatus status)
        {
            if (status.IsExternal)
            {
                return status;
            }

            var count = await scope.Redis.Instances.CountConsumersAsync(new(name, status.Group), scope.Aborted).ConfigureAwait(false);
            return status with { Consumers = count, HeldFor = UnlessBrief(status.HeldFor) };
        }
    }

    private static object CreateView(string group, TenantStatus tenant)
    {
        var (key, count, isPaused) = tenant.Backlog;
        return new { group, key, count, isPaused, HeldFor = UnlessBrief(tenant.HeldFor) };
    }

    private static TimeSpan? UnlessBrief(TimeSpan? hold) => GroupFindings.IsHeld(hold) ? hold : null;
}
