using System.Collections.Immutable;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;
using Microsoft.CodeAnalysis.Diagnostics;

namespace AspireRedis.Analyzers;

/// <summary>Reports each use of a stored class that has neither <c>[RedisName]</c> nor a <c>Name</c> option.</summary>
/// <remarks>It also reports a <c>[RedisName]</c> with <c>nameof</c>, because renaming the class would change that name.</remarks>
[DiagnosticAnalyzer(LanguageNames.CSharp)]
public sealed class NameAnalyzer : DiagnosticAnalyzer
{
    internal const string Id = "AR0001";

    private static readonly DiagnosticDescriptor s_rule = new(
        Id,
        title: "A stored class needs a name in Redis",
        messageFormat: "'{0}' {1}. {2}.",
        category: "Reliability",
        DiagnosticSeverity.Warning,
        isEnabledByDefault: true,
        description: "A name must exist, and must not follow a renamed class. The fix writes the name under which the data is stored.");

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
        if (start.Compilation.GetTypeByMetadataName(Symbols.RedisName) is null)
        {
            return;
        }

        var names = new MissingNames(start.Compilation, () => InferenceSetting.IsSetIn(start.Compilation));
        start.RegisterSyntaxNodeAction(context => Check(context, names), SyntaxKind.InvocationExpression, SyntaxKind.GenericName);
        start.RegisterSyntaxNodeAction(CheckAttribute, SyntaxKind.Attribute);
    }

    private static void CheckAttribute(SyntaxNodeAnalysisContext context)
    {
        if (NameOfUse.Find(context.Node, context.SemanticModel, context.CancellationToken) is not { } use)
        {
            return;
        }

        const string Problem = "has a name in Redis that a rename would change, which would leave its data behind";
        var advice = $"Write [RedisName({use.Literal})]";
        context.ReportDiagnostic(Diagnostic.Create(s_rule, context.Node.GetLocation(), context.ContainingSymbol?.Name, Problem, advice));
    }

    private static void Check(SyntaxNodeAnalysisContext context, MissingNames names)
    {
        foreach (var missing in names.In(context.Node, context.SemanticModel, context.CancellationToken))
        {
            var advice = AdviceFor(missing, context.Compilation);
            context.ReportDiagnostic(Diagnostic.Create(s_rule, context.Node.GetLocation(), missing.Type.Name, "has no name in Redis", advice));
        }
    }

    private static string AdviceFor(MissingName missing, Compilation compilation)
    {
        var type = missing.Type;
        if (type.IsFileLocal)
        {
            return "Add [RedisName] to it. If version 0.3.0 has stored it, copy the name from Redis, because it depends on the path of the file";
        }

        if (missing.Name is null)
        {
            return $"To store its derived classes as one type, add [RedisName(\"{DerivedName.Of(type.Name)}\")] to it. "
                + "Data under their own names is then no longer found";
        }

        var advice = $"Add [RedisName(\"{missing.Name}\")] to it";
        if (missing.Name != type.Name && Hierarchies.DependsOnSetting(type))
        {
            // The setting may be in another project. The usual name would then lose the data, so it comes second.
            advice = $"If version 0.3.0 has stored it with {InferenceSetting.Name}, its name is \"{type.Name}\", and its base class needs "
                + $"one too. Otherwise, add [RedisName(\"{missing.Name}\")] to it";
        }

        var assembly = type.ContainingAssembly.Name;
        if (assembly != compilation.AssemblyName)
        {
            advice += $" in {assembly}, which needs a reference to AspireRedis.Coordination for that. "
                + $"If you cannot change the class, set its Name option to \"{missing.Name}\"";
        }

        return advice;
    }
}
