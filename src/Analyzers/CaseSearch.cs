using Microsoft.CodeAnalysis;

namespace AspireRedis.Analyzers;

/// <summary>Finds the cases of the unions and closed hierarchies in one stored type. Their names are stored as discriminators.</summary>
internal sealed class CaseSearch(Hierarchies hierarchies, StoredKind kind)
{
    // The properties of a generic class can have ever larger types.
    private const int MaxTypes = 500;

    private readonly HashSet<ITypeSymbol> _visited = new(SymbolEqualityComparer.Default);
    private readonly List<INamedTypeSymbol> _cases = [];

    public IReadOnlyList<INamedTypeSymbol> FindIn(ITypeSymbol root)
    {
        Visit(root);
        return _cases;
    }

    private static IEnumerable<ITypeSymbol> StoredMembersOf(INamedTypeSymbol type)
    {
        var parameters = type.InstanceConstructors.SelectMany(constructor => constructor.Parameters).Select(parameter => parameter.Name);
        foreach (var member in type.BaseClasses().Prepend(type).SelectMany(owner => owner.GetMembers()))
        {
            if (member.IsStatic || member.HasJsonAttribute("JsonIgnore") || member.HasJsonAttribute("JsonConverter"))
            {
                continue;
            }

            var isIncluded = member.HasJsonAttribute("JsonInclude");
            if (member is IFieldSymbol field && isIncluded)
            {
                yield return field.Type;
            }

            if (member is not IPropertySymbol { IsIndexer: false } property)
            {
                continue;
            }

            var isRestored = property.SetMethod is not null || parameters.Contains(property.Name, StringComparer.OrdinalIgnoreCase);
            if (isRestored && (isIncluded || property.DeclaredAccessibility == Accessibility.Public))
            {
                yield return property.Type;
            }
        }
    }

    private void Visit(ITypeSymbol type)
    {
        if (_visited.Count >= MaxTypes || !_visited.Add(type) || type.HasJsonAttribute("JsonConverter"))
        {
            return;
        }

        foreach (var part in PartsOf(type))
        {
            Visit(part);
        }
    }

    private IEnumerable<ITypeSymbol> PartsOf(ITypeSymbol type)
    {
        if (type is IArrayTypeSymbol array)
        {
            return [array.ElementType];
        }

        if (type is not INamedTypeSymbol named)
        {
            return [];
        }

        if (named.IsOfFramework())
        {
            return named.TypeArguments;
        }

        return named.IsUnion ? AddCasesOfUnion(named) : AddDerivedTypes(named).Concat(StoredMembersOf(named));
    }

    private List<ITypeSymbol> AddCasesOfUnion(INamedTypeSymbol union)
    {
        var cases = union.UnionCaseTypes.Select(one => one.WithoutNullable()).ToList();

        // A channel message is plain JSON.
        if (kind != StoredKind.Channel)
        {
            var own = cases.OfType<INamedTypeSymbol>().Where(one => !one.IsOfFramework());
            _cases.AddRange(own.Where(one => one is { IsUnion: false, IsAbstract: false }));
        }

        return cases;
    }

    private IEnumerable<ITypeSymbol> AddDerivedTypes(INamedTypeSymbol type)
    {
        var declared = type.JsonAttributes("JsonDerivedType").ToList();
        if (declared.Count > 0 || !type.IsClosed)
        {
            return declared.Select(attribute => attribute.ConstructorArguments.FirstOrDefault().Value).OfType<ITypeSymbol>();
        }

        var leaves = type.Leaves().ToList();
        if (kind != StoredKind.Channel || hierarchies.IsInferred(type))
        {
            _cases.AddRange(leaves);
        }

        return leaves;
    }
}
