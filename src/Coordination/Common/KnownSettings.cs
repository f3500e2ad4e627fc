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
        var properties = options.SelectMany(type => type.GetProperties()).Where(IsBindable).ToList();
        foreach (var setting in section.GetChildren())
        {
            if (otherSections.Any(path => $"{path}:".StartsWith($"{setting.Path}:", StringComparison.OrdinalIgnoreCase)))
            {
                continue;
            }

            var property = properties.Find(known => known.Name.Equals(setting.Key, StringComparison.OrdinalIgnoreCase));
            if (property is null)
            {
                var names = properties.Select(known => known.Name).Order(StringComparer.Ordinal);
                yield return $"The setting '{setting.Path}' is unknown. The known settings are {string.Join(", ", names)}.";
            }
            else if (IsList(property) && !string.IsNullOrEmpty(setting.Value))
            {
                yield return $"The setting '{setting.Path}' must be a list. Set '{setting.Path}:0' to its first value.";
            }
        }
    }

    private static bool IsList(PropertyInfo property) => property.PropertyType.IsAssignableTo(typeof(ICollection<string>));

    private static bool IsBindable(PropertyInfo property)
    {
        var type = Nullable.GetUnderlyingType(property.PropertyType) ?? property.PropertyType;
        var isText = type.IsPrimitive || type.IsEnum || type == typeof(string) || type == typeof(TimeSpan);
        return IsList(property) || (isText && property.GetSetMethod() is not null);
    }
}
