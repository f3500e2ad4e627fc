using System.Reflection;
using System.Text.Json;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>Names the types of records, events and channel messages in Redis.</summary>
internal static class TypeName
{
    /// <summary>Returns the name in the <see cref="RedisNameAttribute"/> of a type; null if it has none.</summary>
    public static string? FromAttribute(Type type) => type.GetCustomAttribute<RedisNameAttribute>()?.Name;

    /// <summary>Returns the name from an option, or else that of the <see cref="RedisNameAttribute"/>.</summary>
    /// <exception cref="InvalidOperationException">The type has no name, or an invalid one.</exception>
    /// <exception cref="ArgumentException">The attribute's name is too long.</exception>
    public static string Of(Type type, string? configured)
    {
        var name = configured ?? FromAttribute(type) ?? throw Missing(type);
        if (configured is null)
        {
            InputLimits.CheckName(name, $"The RedisName of {type}");
        }

        if (string.IsNullOrWhiteSpace(name) || name.AsSpan().ContainsAny('{', '}'))
        {
            throw new InvalidOperationException($"The name '{name}' of {type} must not be empty or contain braces.");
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
        => new($"The types {one} and {other} both have the name '{name}'. Give one of them another [RedisName].");

    private static InvalidOperationException Missing(Type type)
    {
        if (type.IsGenericType || type.IsArray)
        {
            return Misuse.Create($"The type {type} has no usable name. Use a record of your own, or configure its Name.");
        }

        // Version 0.3.0 has derived this name, so the line also finds the data of that version.
        var derived = JsonNamingPolicy.KebabCaseLower.ConvertName(type.Name);
        return Misuse.Create(
            $"The class {type} has no name in Redis. Add this line above its declaration: [RedisName(\"{derived}\")]. "
            + "'dotnet format analyzers --diagnostics AR0001' adds all such lines. "
            + "If you cannot change the class, set Name in Record, ConfigureEvent or ConfigureChannel.");
    }
}
