using System.Globalization;

namespace AspireRedis.Hosting.Containers;

/// <summary>Removes networks and volumes that killed AppHosts have left behind.</summary>
internal static class OrphanedContainerCleanup
{
    /// <summary>The name prefix of volumes that are used for a single run.</summary>
    public const string VolumePrefix = "aspireredis-run-";

    /// <summary>The label of networks that are used for a single run.</summary>
    public const string NetworkLabel = "aspireredis.session";

    // While another AppHost is starting, its networks and volumes have no containers yet. The minimum age protects these networks and
    // volumes from removal.
    private static readonly TimeSpan s_minAge = TimeSpan.FromMinutes(10);

    /// <summary>Removes networks and volumes that are more than ten minutes old and not used by any container.</summary>
    public static async Task RemoveAsync(ContainerEngine engine, CancellationToken cancellationToken)
    {
        await engine.RunAsync(
            cancellationToken,
            "network", "prune", "--force",
            "--filter", $"label={NetworkLabel}",
            "--filter", $"until={s_minAge.TotalMinutes:0}m");
        var volumes = await engine.ListAsync(
            cancellationToken,
            "volume", "ls", "--quiet",
            "--filter", "dangling=true",
            "--filter", $"name={VolumePrefix}");
        foreach (var volume in volumes)
        {
            try
            {
                if (await IsOldAsync(engine, volume, cancellationToken))
                {
                    await engine.RunAsync(cancellationToken, "volume", "rm", volume);
                }
            }
            catch (InvalidOperationException)
            {
                // Another AppHost has removed the volume or started to use it.
            }
        }
    }

    private static async Task<bool> IsOldAsync(ContainerEngine engine, string volume, CancellationToken token)
    {
        var created = await engine.RunAsync(token, "volume", "inspect", "--format", "{{.CreatedAt}}", volume);
        return DateTimeOffset.TryParse(created, CultureInfo.InvariantCulture, DateTimeStyles.AssumeUniversal, out var at)
            && DateTimeOffset.UtcNow - at > s_minAge;
    }
}
