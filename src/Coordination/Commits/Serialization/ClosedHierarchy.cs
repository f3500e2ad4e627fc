using System.Reflection;
using System.Runtime.CompilerServices;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace AspireRedis.Coordination;

/// <summary>Takes the discriminators of a <c>closed</c> class from the <see cref="RedisNameAttribute"/> of its derived classes.</summary>
internal static class ClosedHierarchy
{
    public static bool IsClosed(Type type) => type.IsDefined(typeof(IsClosedTypeAttribute), inherit: false);

    /// <summary>Returns true for a closed class that has neither a name nor JSON polymorphism of its own.</summary>
    /// <remarks>Its derived classes are stored under their own names, as they are below any ordinary base class.</remarks>
    public static bool IsOnlyBase(JsonTypeInfo info)
        => info.PolymorphismOptions is AddedPolymorphism && TypeName.FromAttribute(info.Type) is null;

    /// <summary>Replaces the discriminators that System.Text.Json has taken from the names of classes.</summary>
    /// <exception cref="InvalidOperationException">A derived class has no name.</exception>
    public static void ReplaceClassNames(JsonTypeInfo info)
    {
        if (info.PolymorphismOptions is not { } hierarchy || hierarchy is AddedPolymorphism || !IsInferred(info))
        {
            return;
        }

        foreach (var (index, derived) in hierarchy.DerivedTypes.Index().ToList())
        {
            var className = derived.DerivedType.Name.Split('`')[0];
            if (!className.Equals(derived.TypeDiscriminator))
            {
                continue;
            }

            var name = TypeName.FromAttribute(derived.DerivedType)
                ?? throw new InvalidOperationException(
                    $"JSON would store the name of the class {derived.DerivedType}, so you could never rename it. "
                    + $"Add [RedisName(\"{className}\")] to {className}. Stored values need exactly this name.");
            hierarchy.DerivedTypes[index] = new JsonDerivedType(derived.DerivedType, name);
        }
    }

    /// <summary>Lists the derived classes of a closed class that lists none. <see cref="Schema"/> refuses those without a name.</summary>
    public static void AddDerivedTypes(JsonTypeInfo info)
    {
        if (info.Kind != JsonTypeInfoKind.Object || info.PolymorphismOptions is { DerivedTypes.Count: > 0 })
        {
            return;
        }

        foreach (var leaf in LeavesOf(info.Type))
        {
            info.PolymorphismOptions ??= new AddedPolymorphism();
            var derived = TypeName.FromAttribute(leaf) is { } name ? new JsonDerivedType(leaf, name) : new JsonDerivedType(leaf);
            info.PolymorphismOptions.DerivedTypes.Add(derived);
        }
    }

    /// <summary>Returns the derived classes that are not closed themselves; none if the type is not closed.</summary>
    public static IEnumerable<Type> LeavesOf(Type type)
    {
        var declared = type.GetCustomAttribute<IsClosedTypeAttribute>(inherit: false)?.DerivedTypes ?? [];
        return declared
            .Select(derived => WithArgumentsOf(type, derived))
            .Where(type.IsAssignableFrom)
            .SelectMany(derived => IsClosed(derived) ? LeavesOf(derived) : [derived]);
    }

    private static bool IsInferred(JsonTypeInfo info)
    {
        if (!IsClosed(info.Type) || info.Type.IsDefined(typeof(JsonDerivedTypeAttribute), inherit: false))
        {
            return false;
        }

        // Otherwise, a resolver of the application has chosen the discriminators.
        return info.Options.InferClosedTypePolymorphism
            || info.Type.GetCustomAttribute<JsonPolymorphicAttribute>(inherit: false)?.InferClosedTypePolymorphism == true
            || info.OriginatingResolver is JsonSerializerContext;
    }

    /// <summary>Turns <c>Ok&lt;T&gt;</c> into <c>Ok&lt;int&gt;</c> for the base <c>Result&lt;int&gt;</c>.</summary>
    private static Type WithArgumentsOf(Type closed, Type derived)
    {
        try
        {
            return derived.IsGenericTypeDefinition ? derived.MakeGenericType(closed.GenericTypeArguments) : derived;
        }
        catch (ArgumentException)
        {
            // The class does not accept these arguments. It stays unlisted, so the serializer refuses its values.
            return derived;
        }
    }

    private sealed class AddedPolymorphism : JsonPolymorphismOptions;
}
