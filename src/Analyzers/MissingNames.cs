using System.Collections.Concurrent;
using Microsoft.CodeAnalysis;

namespace AspireRedis.Analyzers;

/// <summary>A stored class without a name.</summary>
/// <param name="type">The class.</param>
/// <param name="name">The name that keeps the data of version 0.3.0; null if only its author can say that.</param>
internal sealed class MissingName(INamedTypeSymbol type, string? name)
{
    public INamedTypeSymbol Type => type;

    public string? Name => name;

    public bool IsSameAs(MissingName other) => SymbolEqualityComparer.Default.Equals(type, other.Type) && name == other.Name;
}

/// <summary>Finds the classes that the code of one project stores without a name. Safe for concurrent use.</summary>
/// <param name="compilation">The project.</param>
/// <param name="infers">Whether the program has the <see cref="InferenceSetting"/>.</param>
internal sealed class MissingNames(Compilation compilation, Func<bool> infers)
{
    private readonly UseFinder _uses = new(compilation);
    private readonly NameOptions _options = new(compilation);
    private readonly Hierarchies _hierarchies = new(new Lazy<bool>(infers));
    private readonly ConcurrentDictionary<Role, ConcurrentDictionary<ITypeSymbol, List<MissingName>>> _known = new();

    /// <summary>Returns the missing names of an invocation or a generic name, without those of its descendants.</summary>
    public List<MissingName> In(SyntaxNode node, SemanticModel model, CancellationToken token)
    {
        List<MissingName> missing = [];
        foreach (var (type, role) in _uses.UsesIn(node, model, token))
        {
            var known = _known.GetOrAdd(role, _ => new(SymbolEqualityComparer.Default));
            missing.AddRange(known.GetOrAdd(type, _ => [.. Find(type, role)]).Where(found => !missing.Exists(found.IsSameAs)));
        }

        return missing;
    }

    private IEnumerable<MissingName> Find(ITypeSymbol used, Role role)
    {
        foreach (var root in RootsOf(used, role))
        {
            // An attribute cannot name a generic type, and version 0.3.0 derived no name for one.
            if (root is { IsGenericType: false, IsAnonymousType: false } && !root.HasName() && !_options.Names(root, role.Kind))
            {
                yield return new MissingName(root, NameOfRoot(root));
            }

            foreach (var one in new CaseSearch(_hierarchies, role.Kind).FindIn(root).Where(one => !one.HasName()))
            {
                yield return new MissingName(one.OriginalDefinition, one.IsFileLocal ? null : _hierarchies.EarlierNameOf(one));
            }
        }
    }

    private string? NameOfRoot(INamedTypeSymbol root)
    {
        // With a name, the closed class would take the place of its derived classes, which may have data under their own names.
        var isOnlyBase = root.IsClosed && !_hierarchies.IsOneType(root);
        return isOnlyBase || root.IsFileLocal ? null : DerivedName.Of(root.Name);
    }

    private IEnumerable<INamedTypeSymbol> RootsOf(ITypeSymbol used, Role role)
    {
        // For a type parameter, the callers are checked instead.
        if (used.WithoutNullable() is not INamedTypeSymbol type || type.TypeKind == TypeKind.Error || IsObject(type))
        {
            return [];
        }

        if (type is { IsUnion: true, IsValueType: true })
        {
            return role.Kind == StoredKind.Event ? CasesOf(type).SelectMany(one => RootsOf(one, role)) : [];
        }

        var root = role.Kind == StoredKind.Channel ? type : _hierarchies.RootOf(type);
        if (!root.IsAbstract || _hierarchies.IsOneType(root))
        {
            return [root];
        }

        if (root.IsClosed && (role.Kind == StoredKind.Event || role.Binding == Binding.Value))
        {
            return root.Leaves().SelectMany(leaf => RootsOf(leaf, role));
        }

        return role.Binding switch
        {
            Binding.Declared => [root],
            Binding.Value => DescendantsOf(type).Select(_hierarchies.RootOf),
            _ => [],
        };
    }

    private static bool IsObject(ITypeSymbol type) => type.SpecialType == SpecialType.System_Object;

    // A union may contain itself.
    private static List<ITypeSymbol> CasesOf(ITypeSymbol union)
    {
        List<ITypeSymbol> types = [union];
        for (var i = 0; i < types.Count; i++)
        {
            if (types[i] is { IsUnion: true, IsValueType: true } nested)
            {
                var cases = nested.UnionCaseTypes.Select(one => one.WithoutNullable());
                types.AddRange([.. cases.Where(one => !types.Contains(one, SymbolEqualityComparer.Default))]);
            }
        }

        return types.FindAll(type => type is not { IsUnion: true, IsValueType: true });
    }

    private IEnumerable<INamedTypeSymbol> DescendantsOf(INamedTypeSymbol type)
    {
        // Most classes that implement an interface of .NET have nothing to do with Redis.
        if (type.IsOfFramework())
        {
            return [];
        }

        var home = type.ContainingAssembly.Name;
        return compilation.SourceModule.ReferencedAssemblySymbols.Prepend(compilation.Assembly)
            .Where(assembly => assembly.Name == home || assembly.Modules.First().ReferencedAssemblies.Any(used => used.Name == home))
            .SelectMany(assembly => assembly.GlobalNamespace.AllTypes())
            .Where(candidate => !candidate.IsAbstract && candidate.Ancestors().Contains(type, SymbolEqualityComparer.Default));
    }
}
