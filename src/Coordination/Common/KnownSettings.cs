using System.Reflection;
using Microsoft.Extensions.Configuration;

namespace AspireRedis.Coordination.Common;

/// <summary>Finds the keys of a configuration section that binding would ignore.</summary>
internal static class KnownSettings
{
    /// <summary>Returns an error for each key in the section that sets no property.</summary>
    /// <param name="section">The section.</param>
    /// <param name="options">The classes that are bound to the section.</param>
    /// <param name="otherSections">The paths of sections that other classes are bound to, and which may be inside this one.</param>
    public static IEnumerable<string> FindErrors(
        IConfigurationSection section,
        IEnumerable<Type> options,
        IEnumerable<string> otherSections)
    {
        var names = options.SelectMany(type => type.GetProperties())
            .Where(IsBindable)
            .Select(known => known.Name)
            .Order(StringComparer.Ordinal)
            .ToList();
        return section.GetChildren()
            .Where(setting => !names.Contains(setting.Key, StringComparer.OrdinalIgnoreCase))
            .Where(setting => !otherSections.Any(path => $"{path}:".StartsWith($"{setting.Path}:", StringComparison.OrdinalIgnoreCase)))
            .Select(setting => $"The setting '{setting.Path}' is unknown. The known settings are {string.Join(", ", names)}.");
    }

    private static bool IsBindable(PropertyInfo property)
    {
        var type = Nullable.GetUnderlyingType(property.PropertyType) ?? property.PropertyType;
        var isText = type.IsPrimitive || type.IsEnum || type == typeof(string) || type == typeof(TimeSpan);
        return isText && property.GetSetMethod() is not null;
    }
}
