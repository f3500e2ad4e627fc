using System.Reflection;
using System.Text.Json.Serialization;

namespace AspireRedis.Coordination;

/// <summary>Finds the base types and the fields of an application's type.</summary>
internal static class Reflected
{
    private const BindingFlags Declared
        = BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.DeclaredOnly;

    public static bool IsOfFramework(Type type) => $"{type.Namespace}.".StartsWith("System.", StringComparison.Ordinal);

    /// <summary>Returns the base classes and interfaces that the application has declared.</summary>
    public static IEnumerable<Type> AncestorsOf(Type type)
        => WithBaseClasses(type).Skip(1).Concat(type.GetInterfaces()).Where(ancestor => !IsOfFramework(ancestor));

    /// <summary>Returns the classes that can have instances, in the assemblies of some types.</summary>
    public static IEnumerable<Type> ClassesBeside(params Type[] types)
    {
        var all = types.Select(type => type.Assembly).Distinct().SelectMany(LoadableTypesOf);
        return all.Where(type => type is { IsClass: true, IsAbstract: false, IsGenericTypeDefinition: false });
    }

    public static IEnumerable<Type> LoadableTypesOf(Assembly assembly)
    {
        try
        {
            return assembly.GetTypes();
        }
        catch (ReflectionTypeLoadException e)
        {
            return e.Types.OfType<Type>();
        }
    }

    public static IEnumerable<Type> WithBaseClasses(Type type)
    {
        for (var current = type; current is not null; current = current.BaseType)
        {
            yield return current;
        }
    }

    /// <summary>Returns the fields that a class declares.</summary>
    public static FieldInfo[] FieldsOf(Type type) => type.GetFields(Declared);

    /// <summary>
    /// Returns the fields that a class declares, except for events and those with <c>[JsonIgnore]</c>.
    /// </summary>
    public static IEnumerable<FieldInfo> StateOf(Type type)
    {
        var ignored = type.GetMembers(Declared)
            .Where(member => member.GetCustomAttribute<JsonIgnoreAttribute>()?.Condition == JsonIgnoreCondition.Always)
            .Select(member => PlainName(member.Name))
            .ToHashSet(StringComparer.OrdinalIgnoreCase);
        return FieldsOf(type)
            .Where(
                field => !field.FieldType.IsAssignableTo(typeof(Delegate)) && !ignored.Contains(PlainName(field.Name)));
    }

    /// <summary>
    /// Returns the property that has the comparer of a dictionary or a set; null for other collections.
    /// </summary>
    public static PropertyInfo? ComparerPropertyOf(Type collection)
        => Array.Find(collection.GetProperties(), property => property.Name is "Comparer" or "KeyComparer");

    /// <summary>Returns the property that has the source of <c>AsReadOnly</c>; null for other collections.</summary>
    public static PropertyInfo? WrappedCollectionOf(Type collection)
    {
        if (collection.Namespace != "System.Collections.ObjectModel")
        {
            return null;
        }

        return collection.GetProperty("Dictionary", Declared) ?? collection.GetProperty("Set", Declared);
    }

    /// <summary>
    /// Returns whether a member of a derived class uses <c>new</c> to hide a public field or an automatic property.
    /// </summary>
    public static bool Hides(MemberInfo member, FieldInfo field)
    {
        var isVisible = field.IsPublic || field.Name.EndsWith("k__BackingField", StringComparison.Ordinal);
        var firstDeclaration = (member as PropertyInfo)?.GetMethod?.GetBaseDefinition() ?? member;
        return isVisible && firstDeclaration.DeclaringType!.IsSubclassOf(field.DeclaringType!);
    }

    /// <summary>Returns the name of a member without the affixes of private and compiler-generated fields.</summary>
    public static string PlainName(string name)
    {
        var plain = name.TrimStart('<').Split('>')[0];
        return plain.StartsWith("m_", StringComparison.Ordinal) ? plain[2..] : plain.TrimStart('_');
    }
}
