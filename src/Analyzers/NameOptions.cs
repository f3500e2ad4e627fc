using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp.Syntax;

namespace AspireRedis.Analyzers;

/// <summary>Knows the types for which a project sets a <c>Name</c> option.</summary>
internal sealed class NameOptions(Compilation compilation)
{
    // A project in which each class has the attribute never needs this search.
    private readonly Lazy<List<(ITypeSymbol Type, StoredKind Kind)>> _named = new(() => [.. FindAll(compilation)]);

    public bool Names(ITypeSymbol type, StoredKind kind)
        => _named.Value.Exists(named => named.Kind == kind && SymbolEqualityComparer.Default.Equals(named.Type, type));

    private static IEnumerable<(ITypeSymbol Type, StoredKind Kind)> FindAll(Compilation compilation)
    {
        foreach (var tree in compilation.SyntaxTrees)
        {
            var model = compilation.GetSemanticModel(tree);
            foreach (var access in tree.GetRoot().DescendantNodes().OfType<MemberAccessExpressionSyntax>().Where(SetsName))
            {
                if (Find(access, model) is { } named)
                {
                    yield return named;
                }
            }
        }
    }

    private static bool SetsName(MemberAccessExpressionSyntax access)
    {
        var isAssigned = access.Parent is AssignmentExpressionSyntax assignment && assignment.Left == access;
        return access.Name.Identifier.ValueText == "Name" && (isAssigned || access.Parent is InvocationExpressionSyntax);
    }

    private static (ITypeSymbol Type, StoredKind Kind)? Find(MemberAccessExpressionSyntax access, SemanticModel model)
    {
        if (model.GetTypeInfo(access.Expression).Type is not INamedTypeSymbol options || !StoredApi.Contains(options))
        {
            return null;
        }

        return options switch
        {
            { Name: "RecordBuilder" or "SagaBuilder", Arity: 1 } => (options.TypeArguments[0], StoredKind.Record),
            { Name: "EventOptions", Arity: 1 } => (options.TypeArguments[0], StoredKind.Event),
            { Name: "RedisChannelOptions" } when FindChannel(access, model) is { } message => (message, StoredKind.Channel),
            _ => null,
        };
    }

    private static ITypeSymbol? FindChannel(SyntaxNode node, SemanticModel model)
    {
        var calls = node.Ancestors().OfType<InvocationExpressionSyntax>().Select(call => model.GetSymbolInfo(call).Symbol);
        return calls.OfType<IMethodSymbol>().FirstOrDefault(method => method is { Name: "ConfigureChannel", Arity: 1 })?.TypeArguments[0];
    }
}
