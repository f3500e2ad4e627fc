using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;
using Microsoft.CodeAnalysis.CSharp.Syntax;
using Microsoft.CodeAnalysis.Operations;
using Microsoft.CodeAnalysis.Text;

namespace AspireRedis.Analyzers;

/// <summary>The argument of a <c>[RedisName]</c> that contains <c>nameof</c>.</summary>
/// <param name="span">The place of the argument.</param>
/// <param name="name">Its current value.</param>
internal sealed class NameOfUse(TextSpan span, string name)
{
    public TextSpan Span => span;

    /// <summary>Gets the current value as C# code.</summary>
    public string Literal => SymbolDisplay.FormatLiteral(name, quote: true);

    /// <summary>Returns null unless the node is such an attribute.</summary>
    public static NameOfUse? Find(SyntaxNode node, SemanticModel model, CancellationToken token)
    {
        if (node is not AttributeSyntax { ArgumentList.Arguments: { Count: 1 } arguments })
        {
            return null;
        }

        var argument = arguments[0].Expression;
        var calls = argument.DescendantNodesAndSelf().OfType<InvocationExpressionSyntax>();
        if (!calls.Any(call => model.GetOperation(call, token) is INameOfOperation))
        {
            return null;
        }

        var isRedisName = model.GetTypeInfo(node, token).Type?.ToDisplayString() == Symbols.RedisName;
        return isRedisName && model.GetConstantValue(argument, token).Value is string name ? new NameOfUse(argument.Span, name) : null;
    }
}
