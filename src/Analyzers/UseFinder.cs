using System.Collections.Concurrent;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp.Syntax;
using Microsoft.CodeAnalysis.Operations;

namespace AspireRedis.Analyzers;

/// <summary>Finds the types that code passes to the library, directly or through generic classes and methods of its own.</summary>
internal sealed class UseFinder(Compilation compilation)
{
    private readonly ConcurrentDictionary<ITypeParameterSymbol, List<Role>> _passedOn = new(SymbolEqualityComparer.Default);

    /// <summary>Returns the uses in an invocation or a generic name, without those of its descendants.</summary>
    public IEnumerable<(ITypeSymbol Type, Role Role)> UsesIn(SyntaxNode node, SemanticModel model, CancellationToken token)
        => UsesIn(node, model, visiting: [], token);

    /// <summary>Returns the types that an expression can have, before it is converted to the type of a parameter.</summary>
    private static IEnumerable<ITypeSymbol> TypesOf(IOperation? value) => value switch
    {
        IConversionOperation { OperatorMethod: null, Conversion.IsImplicit: true } conversion => TypesOf(conversion.Operand),
        IConditionalOperation choice => TypesOf(choice.WhenTrue).Concat(TypesOf(choice.WhenFalse)),
        ISwitchExpressionOperation choice => choice.Arms.SelectMany(arm => TypesOf(arm.Value)),
        { Type: { } type } => [type],
        _ => [],
    };

    private static bool IsInvoked(SyntaxNode name)
    {
        var callee = name.Parent is MemberAccessExpressionSyntax or MemberBindingExpressionSyntax ? name.Parent : name;
        return callee.Parent is InvocationExpressionSyntax;
    }

    private List<(ITypeSymbol Type, Role Role)> UsesIn(
        SyntaxNode node,
        SemanticModel model,
        List<ISymbol> visiting,
        CancellationToken token)
    {
        List<(ITypeSymbol Type, Role Role)> uses = [];

        // During an upgrade, the arguments of a call may not compile yet.
        var info = model.GetSymbolInfo(node, token);
        var symbol = info.Symbol ?? info.CandidateSymbols.FirstOrDefault();
        if (symbol is INamedTypeSymbol { IsUnboundGenericType: false } type)
        {
            AddTypeArguments(type.OriginalDefinition.TypeParameters, type.TypeArguments);
        }

        if (symbol is not IMethodSymbol { IsGenericMethod: true } method || (node is GenericNameSyntax && IsInvoked(node)))
        {
            return uses;
        }

        var definition = (method.ReducedFrom ?? method).OriginalDefinition;
        AddTypeArguments(definition.TypeParameters, method.TypeArguments);
        if (StoredApi.Contains(method) && model.GetOperation(node, token) is IInvocationOperation invocation)
        {
            foreach (var argument in invocation.Arguments)
            {
                if (argument.Parameter is { } parameter && StoredApi.RoleOf(parameter) is { } role)
                {
                    uses.AddRange(TypesOf(argument.Value).Select(value => (value, role)));
                }
            }
        }

        return uses;

        void AddTypeArguments(IReadOnlyList<ITypeParameterSymbol> parameters, IReadOnlyList<ITypeSymbol> arguments)
        {
            for (var i = 0; i < parameters.Count; i++)
            {
                var argument = arguments[i];
                uses.AddRange(RolesOf(parameters[i], visiting, token).Select(role => (argument, role)));
            }
        }
    }

    private List<Role> RolesOf(ITypeParameterSymbol parameter, List<ISymbol> visiting, CancellationToken token)
    {
        if (StoredApi.Contains(parameter))
        {
            return StoredApi.RoleOf(parameter) is { } role ? [role] : [];
        }

        if (_passedOn.TryGetValue(parameter, out var known))
        {
            return known;
        }

        if (visiting.Contains(parameter, SymbolEqualityComparer.Default))
        {
            return [];
        }

        var roles = RolesInSource(parameter, [.. visiting, parameter], token).Distinct().ToList();

        // Within a cycle of calls, only the outermost result is complete.
        if (visiting.Count == 0)
        {
            _passedOn[parameter] = roles;
        }

        return roles;
    }

    private IEnumerable<Role> RolesInSource(ITypeParameterSymbol parameter, List<ISymbol> visiting, CancellationToken token)
    {
        var owner = parameter.ContainingSymbol;
        var declarations = owner is IMethodSymbol { PartialImplementationPart: { } body } ? body : owner;
        foreach (var reference in declarations.DeclaringSyntaxReferences)
        {
            if (FindModel(reference.SyntaxTree) is not { } model)
            {
                continue;
            }

            var nodes = reference.GetSyntax(token).DescendantNodes().Where(node => node is InvocationExpressionSyntax or GenericNameSyntax);
            foreach (var (type, role) in nodes.SelectMany(node => UsesIn(node, model, visiting, token)))
            {
                // The symbols of another project's compilation are not equal to ours, but within one declaration the name is unique.
                if (type is ITypeParameterSymbol && type.Name == parameter.Name)
                {
                    yield return role;
                }
            }
        }
    }

    // An editor and `dotnet format` have the source of other projects. A build has only their assemblies.
    private SemanticModel? FindModel(SyntaxTree tree)
    {
        var others = compilation.References.OfType<CompilationReference>().Select(reference => reference.Compilation);
        return others.Prepend(compilation).FirstOrDefault(candidate => candidate.ContainsSyntaxTree(tree))?.GetSemanticModel(tree);
    }
}
