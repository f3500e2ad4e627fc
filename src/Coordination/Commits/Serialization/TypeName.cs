using System.Reflection;
using System.Text.Json;

namespace AspireRedis.Coordination;

/// <summary>Names the types of records, events and channel messages in Redis.</summary>
internal static class TypeName
{
    /// <summary>Returns the name in the <see cref="RedisNameAttribute"/> of a type; null if it has none.</summary>
    public static string? FromAttribute(Type type) => type.GetCustomAttribute<RedisNameAttribute>()?.Name;

    /// <summary>
    /// Returns the configured name, or else that of the attribute, or else the type's name in kebab case.
    /// </summary>
    /// <exception cref="InvalidOperationException">The configured name is invalid, or the type needs one.</exception>
    public static string Of(Type type, string? configured)
    {
        if (configured is null && (type.IsGenericType || type.IsArray))
        {
            throw new InvalidOperationException(
                $"The type {type} has no usable name. Use a record of your own, or configure its Name.");
        }

        var name = configured ?? FromAttribute(type) ?? JsonNamingPolicy.KebabCaseLower.ConvertName(type.Name);
        if (string.IsNullOrWhiteSpace(name) || name.AsSpan().ContainsAny('{', '}'))
        {
            throw new InvalidOperationException($"The Name '{name}' of {type} must not be empty or contain braces.");
        }

        return name;
    }

    /// <exception cref="InvalidOperationException">
    /// A derived type has settings, which only the root of its hierarchy can have.
    /// </exception>
    public static void ThrowIfNotRoot(Type configured, Type root)
    {
        if (configured != root)
        {
            throw new InvalidOperationException(
                $"{configured} is stored as its base type {root}. Configure that type instead.");
        }
    }

    /// <summary>Returns the exception for two types that would read each other's data.</summary>
    public static InvalidOperationException Clash(string name, Type one, Type other)
        => new($"The types {one} and {other} both have the name '{name}'. Configure another Name for one of them.");
}
