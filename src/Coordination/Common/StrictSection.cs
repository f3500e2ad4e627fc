using System.Collections;
using System.ComponentModel;
using System.Reflection;
using Microsoft.Extensions.Configuration;

namespace AspireRedis.Coordination.Common;

/// <summary>Copies a section for the binder of .NET, with each value checked and trimmed by <see cref="SettingValue"/>.</summary>
internal sealed class StrictSection
{
    private readonly Dictionary<string, string?> _values = new(StringComparer.OrdinalIgnoreCase);
    private readonly IConfiguration _configuration;

    private StrictSection(IConfiguration configuration) => _configuration = configuration;

    /// <param name="configuration">The root of the configuration.</param>
    /// <param name="path">The path of the section.</param>
    /// <param name="options">The type to which the section is bound.</param>
    /// <param name="otherKeys">The keys in the section to leave out.</param>
    /// <exception cref="InvalidOperationException">A value has the wrong form.</exception>
    public static IConfiguration Copy(IConfiguration configuration, string path, Type options, string[] otherKeys)
    {
        var copy = new StrictSection(configuration);
        var settings = configuration.GetSection(path)
            .GetChildren()
            .Where(setting => !otherKeys.Contains(setting.Key.Trim(), StringComparer.OrdinalIgnoreCase));
        copy.AddChildren(settings, path, options);
        return new ConfigurationBuilder().AddInMemoryCollection(copy._values).Build().GetSection(path);
    }

    /// <summary>Returns the type of a list's items or a dictionary's values; null for any other type.</summary>
    private static Type? ItemTypeOf(Type type)
    {
        var item = type.GetInterfaces()
            .Prepend(type)
            .FirstOrDefault(known => known.IsGenericType && known.GetGenericTypeDefinition() == typeof(IEnumerable<>))
            ?.GenericTypeArguments[0];
        var isDictionary = item is { IsGenericType: true } && item.GetGenericTypeDefinition() == typeof(KeyValuePair<,>);
        return isDictionary ? item!.GenericTypeArguments[1] : item;
    }

    private static PropertyInfo? FindProperty(Type type, string key)
        => Array.Find(type.GetProperties(), property => KeyOf(property).Equals(key.Trim(), StringComparison.OrdinalIgnoreCase));

    private static string KeyOf(PropertyInfo property)
        => property.GetCustomAttribute<ConfigurationKeyNameAttribute>()?.Name ?? property.Name;

    private static bool IsSingleValue(IConfigurationSection setting, Type type)
    {
        if (!TypeDescriptor.GetConverter(type).CanConvertFrom(typeof(string)))
        {
            return false;
        }

        // Another type that has a converter can also be bound property by property.
        return type.IsEnum || type.Namespace == nameof(System) || !setting.GetChildren().Any();
    }

    private void AddChildren(IEnumerable<IConfigurationSection> children, string path, Type type)
    {
        var itemType = ItemTypeOf(type);
        foreach (var child in children)
        {
            if (itemType is null && FindProperty(type, child.Key) is { } property)
            {
                Add(child, ConfigurationPath.Combine(path, KeyOf(property)), property.PropertyType);
            }
            else
            {
                // The binder may know an unknown key, for example if the value has a derived class.
                Add(child, ConfigurationPath.Combine(path, child.Key), itemType ?? typeof(object));
            }
        }
    }

    private void Add(IConfigurationSection setting, string path, Type type)
    {
        var valueType = Nullable.GetUnderlyingType(type) ?? type;
        if (IsSingleValue(setting, valueType))
        {
            if (SettingValue.TryReadText(_configuration, setting, type, out var text))
            {
                _values[path] = text;
            }

            return;
        }

        var isList = type.IsAssignableTo(typeof(IEnumerable)) && type != typeof(byte[]);
        if (isList && !string.IsNullOrWhiteSpace(setting.Value))
        {
            throw new InvalidOperationException(
                $"The setting '{setting.Path}' is a single value, but must be a list. Give each item a key, such as '{setting.Path}:0'.");
        }

        var children = setting.GetChildren().ToList();
        if (setting.Value is not null || children.Count == 0)
        {
            _values[path] = setting.Value;
        }

        AddChildren(children, path, valueType);
    }
}
