using Aspire.Hosting.ApplicationModel;
using AspireRedis.Coordination.Connection;
using AspireRedis.Topology;

namespace AspireRedis.Hosting.Resources;

/// <summary>Creates the resource properties that the dashboard shows.</summary>
/// <remarks>
/// No value may change while a deployment is idle. Aspire publishes each snapshot that differs from the last one. The dashboard then
/// redraws its open menu, which can lose a click.
/// </remarks>
internal static class DashboardProperty
{
    public const string Role = "redis.role";
    public const string Primary = "redis.primary";
    public const string Frozen = "redis.frozen";
    public const string CutOff = "redis.cut_off";

    // A healthy replica acknowledges once a second, so smaller figures differ in each reading.
    private const long MinShownLagBytes = 1 << 20;
    private const int MinShownLagSeconds = 3;

    /// <summary>Creates a property that the dashboard shows by default.</summary>
    public static ResourcePropertySnapshot Highlighted(string name, string display, object? value)
        => new(name, value) { DisplayName = display, IsHighlighted = true };

    /// <summary>Creates the property that shows how far a replica lags behind, as reported by its primary.</summary>
    public static ResourcePropertySnapshot Lag(RedisNode? replica, IEnumerable<ReplicaInfo> measured)
    {
        var info = measured.FirstOrDefault(r => Equals(r.Node, replica?.Address.EndPoint));
        return Highlighted("redis.lag", "Lag", DescribeLag(info?.LagBytes, info?.Lag));
    }

    /// <summary>Returns the exact figures only for an unusual lag.</summary>
    public static string DescribeLag(long? bytes, TimeSpan? time)
    {
        if (bytes is null)
        {
            return "unknown";
        }

        if (time is not { TotalSeconds: var seconds })
        {
            return bytes < MinShownLagBytes ? "less than 1 MiB" : $"{bytes} bytes";
        }

        var isUsual = bytes < MinShownLagBytes && seconds < MinShownLagSeconds;
        return isUsual ? $"less than 1 MiB and {MinShownLagSeconds} s" : $"{bytes} bytes, {seconds:0} s";
    }

    /// <summary>Returns slots in Redis format, such as <c>0-5460,5462</c>.</summary>
    public static string Text(IReadOnlyList<SlotRange> slots) => string.Join(',', slots);

    /// <summary>Adds properties to a snapshot, and replaces those with the same names.</summary>
    public static CustomResourceSnapshot With(
        this CustomResourceSnapshot snapshot,
        params ResourcePropertySnapshot[] properties)
    {
        var others = snapshot.Properties.ExceptBy(properties.Select(p => p.Name), p => p.Name);
        return snapshot with { Properties = [.. others, .. properties] };
    }

    /// <summary>Returns the value of a property; null if the snapshot does not have it.</summary>
    public static object? Find(this CustomResourceSnapshot snapshot, string name)
        => snapshot.Properties.FirstOrDefault(p => p.Name == name)?.Value;

    /// <summary>Returns true if a resource is running or frozen. Aspire shows frozen containers as paused after a while.</summary>
    public static bool IsRunning(this CustomResourceSnapshot snapshot) => snapshot.State?.Text is "Running" or "Paused";

    /// <summary>Returns true if a resource has ended, or has never started. Aspire may show a stopped container as unknown.</summary>
    public static bool IsStopped(this CustomResourceSnapshot snapshot)
        => snapshot.State?.Text is "NotStarted" or "Unknown" || KnownResourceStates.TerminalStates.Contains(snapshot.State?.Text);

    /// <summary>Returns true if the nodes of a deployment may run, whether or not they are usable.</summary>
    public static bool IsStarted(this CustomResourceSnapshot snapshot)
        => !snapshot.IsStopped() && snapshot.State?.Text is not ("Waiting" or "Stopping");

    public static ResourcePropertySnapshot FrozenFlag(bool isFrozen) => Flag(Frozen, "Frozen", isFrozen);

    public static ResourcePropertySnapshot CutOffFlag(bool isCutOff) => Flag(CutOff, "Cut off", isCutOff);

    public static ResourcePropertySnapshot Flag(string name, string display, bool value)
        => new(name, value) { DisplayName = display };
}
