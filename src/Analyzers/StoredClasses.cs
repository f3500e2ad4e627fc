using Microsoft.CodeAnalysis;

namespace AspireRedis.Analyzers;

/// <summary>Finds the classes whose names Redis stores for a type in the code. It follows <c>StoredJson.RootOf</c>.</summary>
internal sealed class StoredClasses(Compilation compilation)
{
    private const string JsonNamespace = "System.Text.Json.Serialization";

    public static bool HasName(ITypeSymbol type)
        => Has(type, NameAnalyzer.AttributeName) || Has(type, $"{NameAnalyzer.AttributeNamespace}.LibraryRecordAttribute");

    public IEnumerable<INamedTypeSymbol> Of(ITypeSymbol used, Role role)
    {
        // The callers of generic code are checked instead.
        if (used is not INamedTypeSymbol { TypeKind: not TypeKind.Error, SpecialType: not SpecialType.System_Object } type)
        {
            return [];
        }

        var root = role.Kind == StoredKind.Channel ? type : RootOf(type);
        if (!root.IsAbstract || IsPolymorphic(root) || role.Binding == Binding.Declared)
        {
            return [root];
        }

        return role.Binding == Binding.Value ? DescendantsOf(type).Select(RootOf) : [];
    }

    private static bool Has(ITypeSymbol type, string attribute)
        => type.GetAttributes().Any(data => data.AttributeClass?.ToDisplayString() == attribute);

    private static bool IsPolymorphic(ITypeSymbol type)
        => Has(type, $"{JsonNamespace}.JsonDerivedTypeAttribute") || Has(type, $"{JsonNamespace}.JsonPolymorphicAttribute");

    private static INamedTypeSymbol RootOf(INamedTypeSymbol type)
    {
        var roots = AncestorsOf(type).Where(IsPolymorphic).ToList();
        return roots.Find(root => !AncestorsOf(root).Any(IsPolymorphic)) ?? type;
    }

    private static IEnumerable<INamedTypeSymbol> AncestorsOf(INamedTypeSymbol type)
    {
        for (var ancestor = type.BaseType; ancestor is not null; ancestor = ancestor.BaseType)
        {
            yield return ancestor;
        }

        foreach (var implemented in type.AllInterfaces)
        {
            yield return implemented;
        }
    }

    private static IEnumerable<INamedTypeSymbol> TypesIn(INamespaceOrTypeSymbol container)
    {
        var members = container.GetMembers().OfType<INamespaceOrTypeSymbol>().ToList();
        return members.OfType<INamedTypeSymbol>().Concat(members.SelectMany(TypesIn));
    }

    private IEnumerable<INamedTypeSymbol> DescendantsOf(INamedTypeSymbol type)
    {
        // Most classes that implement an interface of .NET have nothing to do with Redis.
        var home = type.ContainingAssembly.Name;
        if (home.StartsWith("System.", StringComparison.Ordinal))
        {
            return [];
        }

        return compilation.SourceModule.ReferencedAssemblySymbols.Prepend(compilation.Assembly)
            .Where(assembly => assembly.Name == home || assembly.Modules.First().ReferencedAssemblies.Any(used => used.Name == home))
            .SelectMany(assembly => TypesIn(assembly.GlobalNamespace))
            .Where(candidate => !candidate.IsAbstract && AncestorsOf(candidate).Contains(type, SymbolEqualityComparer.Default));
    }
}
