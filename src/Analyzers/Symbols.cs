using Microsoft.CodeAnalysis;

namespace AspireRedis.Analyzers;

internal static class Symbols
{
    public const string LibraryNamespace = "AspireRedis.Coordination";
    public const string RedisName = LibraryNamespace + ".RedisNameAttribute";

    public static IEnumerable<AttributeData> JsonAttributes(this ISymbol symbol, string name)
        => symbol.Attributes($"System.Text.Json.Serialization.{name}Attribute");

    public static bool HasJsonAttribute(this ISymbol symbol, string name) => symbol.JsonAttributes(name).Any();

    public static bool HasName(this ITypeSymbol type)
        => type.Attributes(RedisName).Any() || type.Attributes($"{LibraryNamespace}.LibraryRecordAttribute").Any();

    public static bool IsOfFramework(this ITypeSymbol type)
        => $"{type.ContainingNamespace?.ToDisplayString()}.".StartsWith("System.", StringComparison.Ordinal);

    public static ITypeSymbol WithoutNullable(this ITypeSymbol type)
        => type is INamedTypeSymbol { OriginalDefinition.SpecialType: SpecialType.System_Nullable_T } nullable
            ? nullable.TypeArguments[0]
            : type;

    public static IEnumerable<INamedTypeSymbol> BaseClasses(this INamedTypeSymbol type)
    {
        for (var ancestor = type.BaseType; ancestor is not null; ancestor = ancestor.BaseType)
        {
            yield return ancestor;
        }
    }

    public static IEnumerable<INamedTypeSymbol> Ancestors(this INamedTypeSymbol type) => type.BaseClasses().Concat(type.AllInterfaces);

    /// <summary>Returns the direct subclasses of a closed class. One that is closed itself is replaced by its own.</summary>
    public static IEnumerable<INamedTypeSymbol> Leaves(this INamedTypeSymbol type)
        => type.IsClosed ? type.GetClosedDerivedTypeInfo(CancellationToken.None).ClosedDerivedTypes.SelectMany(Leaves) : [type];

    public static IEnumerable<INamedTypeSymbol> AllTypes(this INamespaceOrTypeSymbol container)
    {
        var members = container.GetMembers().OfType<INamespaceOrTypeSymbol>().ToList();
        return members.OfType<INamedTypeSymbol>().Concat(members.SelectMany(AllTypes));
    }

    private static IEnumerable<AttributeData> Attributes(this ISymbol symbol, string fullName)
        => symbol.GetAttributes().Where(data => data.AttributeClass?.ToDisplayString() == fullName);
}
