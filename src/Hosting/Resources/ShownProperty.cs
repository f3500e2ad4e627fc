using System.Globalization;
using Aspire.Hosting.ApplicationModel;
using AspireRedis.Coordination.Connection;
using AspireRedis.Topology;

namespace AspireRedis.Hosting.Resources;

/// <summary>Creates the resource properties that the dashboard shows.</summary>
internal static class ShownProperty
{
    public const string Role = "redis.role";
    public const string Primary = "redis.primary";
    public const string Frozen = "redis.frozen";
    public const string CutOff = "redis.cut_off";

    /// <summary>Creates a property that the dashboard shows by default.</summary>
    public static ResourcePropertySnapshot Highlighted(string name, string display, object? value)
        => new(name, value) { DisplayName = display, IsHighlighted = true };

    /// <summary>Creates the property with a cluster node's slots.</summary>
    public static ResourcePropertySnapshot Slots(IReadOnlyList<RedisSlotRange> slots)
        => Highlighted("redis.slots", "Slots", slots.Count == 0 ? "none" : Text(slots));

    /// <summary>Creates the property with a replica's lag, as its primary measures it.</summary>
    public static ResourcePropertySnapshot Lag(RedisNode? replica, IEnumerable<ReplicaInfo> measured)
        => Highlighted("redis.lag", "Lag", measured.FirstOrDefault(r => Equals(r.Node, replica?.Address.EndPoint)) is { } lag
            ? string.Create(CultureInfo.InvariantCulture, $"{lag.LagBytes} bytes, acknowledged {lag.Lag.TotalSeconds:0} s ago")
            : "unknown");

    /// <summary>Returns slots in Redis format, such as <c>0-5460,5462</c>.</summary>
    public static string Text(IReadOnlyList<RedisSlotRange> slots) => string.Join(',', slots);

    /// <summary>Adds properties to a snapshot, and replaces those with the same names.</summary>
    public static CustomResourceSnapshot With(this CustomResourceSnapshot snapshot, params ResourcePropertySnapshot[] properties)
        => snapshot with { Properties = [.. snapshot.Properties.Where(p => properties.All(n => n.Name != p.Name)), .. properties] };

    /// <summary>
    /// Sets the state of a resource that has no process of its own. While a resource is healthy, Aspire runs its health check only every
    /// 30 seconds. Any state other than Running makes Aspire run the check immediately.
    /// </summary>
    /// <param name="snapshot">The current snapshot.</param>
    /// <param name="outage">The reason why clients cannot use the resource; null if they can. Not shown until it has been usable.</param>
    public static CustomResourceSnapshot WithOutage(this CustomResourceSnapshot snapshot, string? outage) => snapshot with
    {
        State = outage is null ? new(KnownResourceStates.Running, null)
            : snapshot.State?.Text == KnownResourceStates.Running || snapshot.State?.Style == KnownResourceStateStyles.Error
                ? new(outage, KnownResourceStateStyles.Error)
            : new ResourceStateSnapshot(KnownResourceStates.Starting, null),
    };

    public static ResourcePropertySnapshot Flag(string name, string display, bool value) => new(name, value) { DisplayName = display };
}
