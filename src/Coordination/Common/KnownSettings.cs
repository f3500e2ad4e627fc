using System.Reflection;
using Microsoft.Extensions.Configuration;

namespace AspireRedis.Coordination.Common;

/// <summary>Matches the keys of a configuration section to the properties of options.</summary>
internal static class KnownSettings
{
    /// <summary>Sets each property for which the section has a value. Other keys are ignored.</summary>
    /// <param name="configuration">The root of the configuration.</param>
    /// <param name="path">The path of the section.</param>
    /// <param name="options">The options to set.</param>
    /// <param name="otherKeys">The keys in the section that the caller reads itself.</param>
    /// <exception cref="InvalidOperationException">A value has the wrong form.</exception>
    public static void Bind(IConfiguration configuration, string path, object options, params string[] otherKeys)
        => StrictSection.Copy(configuration, path, options.GetType(), otherKeys).Bind(options);

    /// <summary>Returns an error for each key in the section that sets no property.</summary>
    /// <param name="section">The section.</param>
    /// <param name="options">The classes that are bound to the section.</param>
    /// <param name="otherSections">The paths that other code reads, and which may be inside this section.</param>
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
            .Where(setting => !names.Any(name => HasName(setting, name)))
            .Where(setting => !otherSections.Any(path => $"{path}:".StartsWith($"{setting.Path}:", StringComparison.OrdinalIgnoreCase)))
            .Select(setting => $"The setting '{setting.Path}' is unknown. The known settings are {string.Join(", ", names)}.");
    }

    /// <exception cref="InvalidOperationException">A key in the section sets no property, and is not one of the other keys.</exception>
    public static void ThrowIfUnknown(IConfigurationSection section, Type options, params string[] otherKeys)
    {
        if (FindErrors(section, [options], otherKeys.Select(key => $"{section.Path}:{key}")).FirstOrDefault() is { } error)
        {
            throw new InvalidOperationException(error);
        }
    }

    /// <summary>Returns the names of the sections that configure a group or a policy, in the order in which they apply.</summary>
    /// <remarks>Shells allow no hyphen in the name of an environment variable, so an underscore can replace it.</remarks>
    /// <param name="name">The name of the group or policy.</param>
    /// <param name="declared">The names of all groups or policies.</param>
    public static string[] SectionsOf(string name, IEnumerable<string> declared)
    {
        var withUnderscores = name.Replace('-', '_');
        var isTaken = declared.Append(name).Contains(withUnderscores, StringComparer.OrdinalIgnoreCase);
        return isTaken ? [name] : [name, withUnderscores];
    }

    private static bool HasName(IConfigurationSection setting, string name)
        => setting.Key.Trim().Equals(name, StringComparison.OrdinalIgnoreCase);

    private static bool IsBindable(PropertyInfo property)
    {
        var type = Nullable.GetUnderlyingType(property.PropertyType) ?? property.PropertyType;
        var isText = type.IsPrimitive || type.IsEnum || type == typeof(string) || type == typeof(decimal) || type == typeof(TimeSpan);
        return isText && property.GetSetMethod() is not null;
    }
}
