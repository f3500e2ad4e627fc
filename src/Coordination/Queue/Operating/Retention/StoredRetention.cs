using System.Globalization;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>The retention periods and required groups that the publishers of a stream have stored. Safe for concurrent use.</summary>
/// <remarks>A consumer must not use its own default, because it would delete events that a publisher wants to keep.</remarks>
/// <param name="deployment">The Redis deployment.</param>
/// <param name="service">The name of this service. A new version of the service overwrites what the old one has stored.</param>
internal sealed class StoredRetention(RedisDeployment deployment, string service)
{
    private static readonly RedisScript s_store = RedisScript.Load<StoredRetention>("store-retention", repeatable: true);

    public Task StoreAsync(EventStream stream, CancellationToken cancellationToken)
    {
        object[] lines = [(long)stream.RetentionPeriod.TotalMilliseconds, .. stream.RequiredGroups];
        RedisValue[] arguments = [service, string.Join('\n', lines)];
        return deployment.EvaluateAsync(s_store, [StreamKeys.RetentionOf(stream.Name)], arguments, cancellationToken);
    }

    /// <summary>Returns the longest period and all required groups; null if no publisher has stored a period.</summary>
    public async Task<Rules?> ReadAsync(EventStream stream, CancellationToken cancellationToken)
    {
        var key = StreamKeys.RetentionOf(stream.Name);
        var values = await deployment.RunAsync(
            key,
            database => database.HashValuesAsync(key, CommandFlags.DemandMaster),
            repeatable: true,
            cancellationToken).ConfigureAwait(false);
        if (values.Length == 0)
        {
            return null;
        }

        var publishers = Array.ConvertAll(values, value => value.ToString().Split('\n'));
        var longest = publishers.Max(lines => long.Parse(lines[0], CultureInfo.InvariantCulture));
        return new Rules(TimeSpan.FromMilliseconds(longest), publishers.SelectMany(lines => lines.Skip(1)));
    }

    public sealed record Rules(TimeSpan Period, IEnumerable<string> RequiredGroups);
}
