using System.Globalization;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;
using Microsoft.Extensions.Configuration;

namespace AspireRedis.AspNetCore.RateLimiting;

/// <summary>Reads the limits of a policy. Its section contains the settings of one limit, or a list of limits.</summary>
internal static class LimitSettings
{
    private static readonly string[] s_keysOfWindow = [nameof(SlidingWindowLimit.PermitLimit), nameof(SlidingWindowLimit.Window)];

    /// <exception cref="InvalidOperationException">The section has an unknown key.</exception>
    public static void ThrowIfUnknown(IConfigurationSection section)
    {
        foreach (var settings in SettingsOfEachLimit([section]))
        {
            ThrowIfUnknown(settings, IsWindow(settings));
        }
    }

    /// <summary>Returns the limits in the order in which a request asks them: the shortest period first.</summary>
    /// <param name="configuration">The root of the configuration.</param>
    /// <param name="sections">The sections of the policy. A later one overrides the settings of an earlier one.</param>
    /// <param name="policy">The name of the policy.</param>
    /// <param name="service">The service that owns the limits.</param>
    /// <exception cref="InvalidOperationException">A setting is missing or invalid.</exception>
    public static TimedRateLimit[] Read(IConfiguration configuration, IConfigurationSection[] sections, string policy, string service)
    {
        TimedRateLimit[] limits = [.. SettingsOfEachLimit(sections)
            .Select(settings => ReadLimit(configuration, settings, policy, service))
            .OrderBy(limit => limit.Span)];
        return limits.Length == 1 ? limits : WithOwnKeys(limits);
    }

    /// <summary>Returns the sections that contain the settings of each limit.</summary>
    private static List<IConfigurationSection[]> SettingsOfEachLimit(IConfigurationSection[] sections)
    {
        var children = sections.SelectMany(section => section.GetChildren()).ToList();
        if (!children.Exists(IsListItem))
        {
            return [sections];
        }

        if (children.Find(child => !IsListItem(child)) is { } setting)
        {
            throw new InvalidOperationException(
                $"The setting '{setting.Path}' belongs to no limit, because its policy has a list of limits. "
                + "Move it into an item of that list.");
        }

        return [.. children.GroupBy(item => item.Key).Select(item => item.ToArray())];
    }

    private static bool IsListItem(IConfigurationSection section) => section.Key.All(char.IsAsciiDigit);

    private static bool IsWindow(IConfigurationSection[] settings)
        => settings.SelectMany(section => section.GetChildren())
            .Any(setting => s_keysOfWindow.Contains(setting.Key.Trim(), StringComparer.OrdinalIgnoreCase));

    private static void ThrowIfUnknown(IConfigurationSection[] settings, bool isWindow)
    {
        var type = isWindow ? typeof(SlidingWindowLimit) : typeof(TokenBucketLimit);
        if (settings.SelectMany(section => KnownSettings.FindErrors(section, [type], [])).FirstOrDefault() is { } error)
        {
            throw new InvalidOperationException(
                $"{error} A limit with PermitLimit or Window is a sliding window. Any other limit is a token bucket.");
        }
    }

    private static TimedRateLimit ReadLimit(IConfiguration configuration, IConfigurationSection[] settings, string policy, string service)
    {
        var isWindow = IsWindow(settings);
        ThrowIfUnknown(settings, isWindow);
        TimedRateLimit limit = isWindow
            ? new SlidingWindowLimit { Policy = policy, Service = service, PermitLimit = 0, Window = TimeSpan.Zero }
            : new TokenBucketLimit { Policy = policy, Service = service, TokenLimit = 0, TokensPerPeriod = 0 };
        foreach (var section in settings)
        {
            KnownSettings.Bind(configuration, section.Path, limit);
        }

        try
        {
            limit.Validate();
            return limit;
        }
        catch (ArgumentException e)
        {
            var path = settings[0].Path;
            throw new InvalidOperationException($"The configuration section '{path}' is not a valid rate limit: {e.Message}", e);
        }
    }

    /// <summary>
    /// Names the key of each limit after its period, which is a stored format. Unlike a position, the period stays the same when
    /// the list is reordered or gets another limit. Limits of one kind that have the same period are also numbered.
    /// </summary>
    private static TimedRateLimit[] WithOwnKeys(TimedRateLimit[] limits)
    {
        var named = new TimedRateLimit[limits.Length];
        foreach (var (index, limit) in limits.Index())
        {
            var period = PeriodOf(limit);
            var twins = limits.Take(index).Count(earlier => earlier.GetType() == limit.GetType() && PeriodOf(earlier) == period);
            var name = string.Create(CultureInfo.InvariantCulture, $"{period.TotalSeconds}s");
            named[index] = limit with { KeySuffix = twins == 0 ? name : $"{name}-{twins + 1}" };
        }

        return named;
    }

    private static TimeSpan PeriodOf(TimedRateLimit limit)
        => limit is TokenBucketLimit bucket ? bucket.ReplenishmentPeriod : ((SlidingWindowLimit)limit).Window;
}
