using System.Collections.Immutable;
using System.Composition;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CodeActions;
using Microsoft.CodeAnalysis.CodeFixes;
using Microsoft.CodeAnalysis.FindSymbols;

namespace AspireRedis.Analyzers;

/// <summary>Adds <c>[RedisName]</c> where a class is declared, which may be in another project than its use.</summary>
/// <remarks>It also replaces <c>nameof</c> in that attribute with its current text.</remarks>
[ExportCodeFixProvider(LanguageNames.CSharp)]
[Shared]
public sealed class NameFix : CodeFixProvider
{
    private const string Title = "Write the name in [RedisName]";

    /// <inheritdoc/>
    public override ImmutableArray<string> FixableDiagnosticIds => [NameAnalyzer.Id];

    /// <inheritdoc/>
    public override FixAllProvider GetFixAllProvider() => new FixAll();

    /// <inheritdoc/>
    public override Task RegisterCodeFixesAsync(CodeFixContext context)
    {
        // `dotnet format` asks about its first diagnostic only, and fixes nothing if that one has no action.
        var project = context.Document.Project;
        var uses = context.Diagnostics.Select(diagnostic => (project, diagnostic));
        var action = CodeAction.Create(Title, token => AddNamesAsync(project.Solution, uses, token), equivalenceKey: Title);
        context.RegisterCodeFix(action, context.Diagnostics);
        return Task.CompletedTask;
    }

    private static async Task<Solution> AddNamesAsync(
        Solution solution,
        IEnumerable<(Project Project, Diagnostic Diagnostic)> uses,
        CancellationToken token)
    {
        var compiling = solution.Projects.Select(project => project.GetCompilationAsync(token));
        var compilations = await Task.WhenAll(compiling).ConfigureAwait(false);
        var mayInfer = compilations.OfType<Compilation>().Any(InferenceSetting.IsMentionedIn);
        List<MissingName> certain = [];
        Dictionary<DocumentId, FileEdit> edits = [];
        foreach (var project in uses.GroupBy(use => use.Project, use => use.Diagnostic.Location))
        {
            var compilation = await project.Key.GetCompilationAsync(token).ConfigureAwait(false);
            certain.AddRange(FindCertainNames(compilation!, project.Distinct(), mayInfer, token));
            foreach (var location in project.Where(location => compilation!.ContainsSyntaxTree(location.SourceTree!)))
            {
                var file = location.SourceTree!;
                var root = await file.GetRootAsync(token).ConfigureAwait(false);
                var use = NameOfUse.Find(root.FindNode(location.SourceSpan), compilation!.GetSemanticModel(file), token);
                if (use is not null && IsEditable(file.FilePath, solution))
                {
                    EditOf(file).WriteLiteral(use);
                }
            }
        }

        foreach (var missing in certain)
        {
            if (await FindDeclarationAsync(missing.Type, solution, token).ConfigureAwait(false) is not { } declaration)
            {
                continue;
            }

            EditOf(declaration.SyntaxTree).AddName(declaration.Span.Start, missing.Name!);
        }

        var changed = solution;
        foreach (var edit in edits.Values)
        {
            if (await edit.CreateTextAsync(solution, token).ConfigureAwait(false) is { } text)
            {
                changed = changed.WithDocumentText(edit.Copies, text);
            }
        }

        return changed;

        // Several projects may compile one file, and so may the frameworks of one project.
        FileEdit EditOf(SyntaxTree file)
        {
            var copies = solution.GetDocumentIdsWithFilePath(file.FilePath);
            if (!edits.TryGetValue(copies[0], out var edit))
            {
                edit = new FileEdit(copies);
                edits.Add(copies[0], edit);
            }

            return edit;
        }
    }

    /// <summary>Leaves out each name that depends on an option that may or may not apply. A wrong name loses data.</summary>
    private static IEnumerable<MissingName> FindCertainNames(
        Compilation compilation,
        IEnumerable<Location> uses,
        bool mayInfer,
        CancellationToken token)
    {
        var infers = mayInfer && InferenceSetting.IsSetIn(compilation);
        var likely = new MissingNames(compilation, () => infers);
        var possible = infers == mayInfer ? likely : new MissingNames(compilation, () => true);
        foreach (var file in uses.GroupBy(use => use.SourceTree!).Where(file => compilation.ContainsSyntaxTree(file.Key)))
        {
            var model = compilation.GetSemanticModel(file.Key);
            var root = file.Key.GetRoot(token);
            foreach (var node in file.Select(use => root.FindNode(use.SourceSpan, getInnermostNodeForTie: true)))
            {
                var others = possible.In(node, model, token);
                foreach (var missing in likely.In(node, model, token).Where(one => one.Name is not null && others.Exists(one.IsSameAs)))
                {
                    yield return missing;
                }
            }
        }
    }

    private static async Task<SyntaxReference?> FindDeclarationAsync(ISymbol used, Solution solution, CancellationToken token)
    {
        var type = await SymbolFinder.FindSourceDefinitionAsync(used, solution, token).ConfigureAwait(false);

        // The order gives each use of a partial class the same part.
        return type?.DeclaringSyntaxReferences
            .Where(part => IsEditable(part.SyntaxTree.FilePath, solution))
            .OrderBy(part => part.SyntaxTree.FilePath.Length)
            .ThenBy(part => part.SyntaxTree.FilePath, StringComparer.Ordinal)
            .FirstOrDefault();
    }

    // The next build would overwrite a file in obj, such as the classes of Protobuf messages.
    private static bool IsEditable(string path, Solution solution)
    {
        var id = solution.GetDocumentIdsWithFilePath(path).FirstOrDefault();
        if (solution.GetDocument(id) is not { } document)
        {
            return false;
        }

        var generated = Path.Combine(Path.GetDirectoryName(document.Project.FilePath) ?? "", "obj") + Path.DirectorySeparatorChar;
        return !path.StartsWith(generated, StringComparison.Ordinal);
    }

    // The batch fixer would add the attribute once for each use.
    private sealed class FixAll : FixAllProvider
    {
        public override async Task<CodeAction?> GetFixAsync(FixAllContext context)
        {
            List<(Project, Diagnostic)> uses = [];
            var projects = context.Scope == FixAllScope.Solution ? context.Solution.Projects : [context.Project];
            foreach (var project in projects)
            {
                var diagnostics = context is { Scope: FixAllScope.Document, Document: { } document }
                    ? await context.GetDocumentDiagnosticsAsync(document).ConfigureAwait(false)
                    : await context.GetAllDiagnosticsAsync(project).ConfigureAwait(false);
                uses.AddRange(diagnostics.Select(diagnostic => (project, diagnostic)));
            }

            return CodeAction.Create(Title, token => AddNamesAsync(context.Solution, uses, token));
        }
    }
}
