using System.Collections.Concurrent;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Primitives;

namespace AspireRedis.AspNetCore.RateLimiting;

/// <summary>Keeps the current limits from the section <c>RateLimits</c>. Safe for concurrent use.</summary>
internal sealed class ConfiguredLimits(IConfiguration configuration, string service, ILogger<ConfiguredLimits> logger) : IDisposable
{
    public const string Section = "RateLimits";

    private readonly ConcurrentDictionary<string, TimedRateLimit[]> _limits = new();
    private readonly Lock _reloading = new();
    private string[] _required = [];
    private IDisposable? _subscription;

    /// <summary>Gets the names of the sections that contained a limit at the start.</summary>
    public string[] Names { get; } = [.. ListSections(configuration).Select(section => section.Key)];

    public static IEnumerable<IConfigurationSection> ListSections(IConfiguration configuration)
        => configuration.GetSection(Section).GetChildren().Where(section => section.GetChildren().Any());

    /// <summary>Reads and checks all limits, and follows their changes from now on.</summary>
    /// <param name="required">The policies that endpoints require, in their spelling.</param>
    /// <returns>The required policies that have a section.</returns>
    /// <exception cref="InvalidOperationException">A setting is missing or invalid.</exception>
    public string[] Start(string[] required)
    {
        _required = required;
        _subscription = ChangeToken.OnChange(configuration.GetReloadToken, Reload);
        string[] configured = [.. required.Where(policy => Names.Any(section => Reads(policy, section)))];

        // A section that only overrides some settings of another one need not be a complete limit.
        var unused = Names.Where(section => !required.Concat(Names).Any(policy => policy != section && Reads(policy, section)));
        foreach (var policy in configured.Union(unused))
        {
            _ = LimitsOf(policy);
        }

        return configured;
    }

    /// <summary>Returns the current limits of a policy, which are the same array until they change; none if limits are disabled.</summary>
    public TimedRateLimit[] LimitsOf(string policy) => _limits.GetOrAdd(policy, static (name, limits) => limits.Read(name), this);

    public void Dispose() => _subscription?.Dispose();

    private bool Reads(string policy, string section)
        => KnownSettings.SectionsOf(policy, _required).Contains(section, StringComparer.OrdinalIgnoreCase);

    private void Reload()
    {
        lock (_reloading)
        {
            foreach (var (policy, former) in _limits)
            {
                try
                {
                    var current = Read(policy);
                    _limits[policy] = current.SequenceEqual(former) ? former : current;
                }
                catch (InvalidOperationException e)
                {
                    logger.LogError("The rate limit {Policy} keeps its former settings. {Reason}", policy, e.Message);
                }
            }
        }
    }

    private TimedRateLimit[] Read(string policy)
    {
        var paths = KnownSettings.SectionsOf(policy, _required).Select(name => $"{Section}:{name}");
        var sections = paths.Select(configuration.GetSection);
        var limits = LimitSettings.Read(configuration, [.. sections], policy, service);
        return configuration.GetSetting("RateLimits:Enabled", true) ? limits : [];
    }
}
