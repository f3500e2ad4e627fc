using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;
using Microsoft.CodeAnalysis.CSharp.Syntax;

namespace AspireRedis.Analyzers;

/// <summary>Looks for the JSON option with which version 0.3.0 stored a closed hierarchy as one type, with its class names.</summary>
internal static class InferenceSetting
{
    public const string Name = "InferClosedTypePolymorphism";

    /// <summary>Returns whether a project sets the option on the library's own <c>SerializerOptions</c>.</summary>
    public static bool IsSetIn(Compilation compilation) => MentionsIn(compilation).Any(name => SetsOurs(name, compilation));

    /// <summary>Returns whether a project uses the option for any JSON, which may or may not be that of the library.</summary>
    public static bool IsMentionedIn(Compilation compilation) => MentionsIn(compilation).Any(name => !IsAboutOneClass(name));

    // Generated serializer contexts mention every option.
    private static IEnumerable<IdentifierNameSyntax> MentionsIn(Compilation compilation) => compilation.SyntaxTrees
        .Where(tree => !tree.FilePath.EndsWith(".g.cs", StringComparison.Ordinal))
        .SelectMany(tree => tree.GetRoot().DescendantNodes().OfType<IdentifierNameSyntax>())
        .Where(name => name.Identifier.ValueText == Name);

    private static bool IsAboutOneClass(SyntaxNode name)
        => name.FirstAncestorOrSelf<AttributeSyntax>()?.Name.ToString().Contains("JsonPolymorphic") == true;

    private static bool SetsOurs(SyntaxNode name, Compilation compilation)
    {
        if (name.Parent is not MemberAccessExpressionSyntax { Parent: AssignmentExpressionSyntax assignment } access)
        {
            return false;
        }

        var options = compilation.GetSemanticModel(name.SyntaxTree).GetSymbolInfo(access.Expression).Symbol;
        return options is IPropertySymbol && StoredApi.Contains(options) && assignment.Right.IsKind(SyntaxKind.TrueLiteralExpression);
    }
}
