using System.Collections.Immutable;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;
using Microsoft.CodeAnalysis.Diagnostics;

namespace AspireRedis.Analyzers;

/// <summary>Reports each use of a stored class that has neither <c>[RedisName]</c> nor a <c>Name</c> option.</summary>
[DiagnosticAnalyzer(LanguageNames.CSharp)]
public sealed class NameAnalyzer : DiagnosticAnalyzer
{
    internal const string Id = "AR0001";
    internal const string AttributeNamespace = "AspireRedis.Coordination";
    internal const string AttributeName = AttributeNamespace + ".RedisNameAttribute";

    // The properties of a diagnostic that the fix can mend.
    internal const string TypeProperty = "Type";
    internal const string AssemblyProperty = "Assembly";
    internal const string NameProperty = "Name";

    private static readonly DiagnosticDescriptor s_rule = new(
        Id,
        title: "A stored class needs a name in Redis",
        messageFormat: "'{0}' has no name in Redis. {1}.",
        category: "Reliability",
        DiagnosticSeverity.Warning,
        isEnabledByDefault: true,
        description: "Without a name, the first use of the class throws. The fix adds the name under which version 0.3.0 stored it.");

    /// <inheritdoc/>
    public override ImmutableArray<DiagnosticDescriptor> SupportedDiagnostics => [s_rule];

    /// <inheritdoc/>
    public override void Initialize(AnalysisContext context)
    {
        context.EnableConcurrentExecution();

        // The code of Razor components is generated.
        context.ConfigureGeneratedCodeAnalysis(GeneratedCodeAnalysisFlags.Analyze | GeneratedCodeAnalysisFlags.ReportDiagnostics);
        context.RegisterCompilationStartAction(Start);
    }

    private static void Start(CompilationStartAnalysisContext start)
    {
        if (start.Compilation.GetTypeByMetadataName(AttributeName) is null)
        {
            return;
        }

        var finder = new UseFinder(start.Compilation);
        var classes = new StoredClasses(start.Compilation);
        var options = new NameOptions(start.Compilation);
        start.RegisterSyntaxNodeAction(Check, SyntaxKind.InvocationExpression, SyntaxKind.GenericName);

        void Check(SyntaxNodeAnalysisContext context)
        {
            var unnamed = finder.UsesIn(context.Node, context.SemanticModel, context.CancellationToken)
                .SelectMany(use => classes.Of(use.Type, use.Role).Where(type => NeedsName(type, use.Role.Kind)))
                .Distinct<INamedTypeSymbol>(SymbolEqualityComparer.Default);
            foreach (var type in unnamed)
            {
                context.ReportDiagnostic(Describe(type, context));
            }
        }

        // An attribute cannot name a generic type, and version 0.3.0 derived no name for one.
        bool NeedsName(INamedTypeSymbol type, StoredKind kind)
            => !type.IsGenericType && !type.IsAnonymousType && !StoredClasses.HasName(type) && !options.Names(type, kind);
    }

    private static Diagnostic Describe(INamedTypeSymbol type, SyntaxNodeAnalysisContext context)
    {
        var location = context.Node.GetLocation();
        if (type.IsFileLocal)
        {
            const string Advice = "Add [RedisName] to it. If version 0.3.0 has stored it, copy the name from its keys in Redis, "
                + "because the name of a file-local class depended on the path of its file";
            return Diagnostic.Create(s_rule, location, type.Name, Advice);
        }

        var name = DerivedName.Of(type.Name);
        var assembly = type.ContainingAssembly.Name;
        var advice = $"Add [RedisName(\"{name}\")] to it";
        if (assembly != context.Compilation.AssemblyName)
        {
            advice += $" in {assembly}, which needs a reference to AspireRedis.Coordination for that. "
                + $"If you cannot change the class, set its Name option to \"{name}\"";
        }

        var properties = ImmutableDictionary<string, string?>.Empty
            .Add(TypeProperty, type.GetDocumentationCommentId())
            .Add(AssemblyProperty, assembly)
            .Add(NameProperty, name);
        return Diagnostic.Create(s_rule, location, properties, type.Name, advice);
    }
}
