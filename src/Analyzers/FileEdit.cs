using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp.Syntax;
using Microsoft.CodeAnalysis.Text;

namespace AspireRedis.Analyzers;

/// <summary>Writes attributes and their using directive into one file. It edits the text, so that the rest keeps its format.</summary>
/// <param name="copies">The documents of all projects that compile the file.</param>
internal sealed class FileEdit(IReadOnlyList<DocumentId> copies)
{
    private readonly SortedDictionary<int, string> _names = [];
    private readonly HashSet<int> _disputed = [];
    private readonly HashSet<TextChange> _literals = [];

    public IReadOnlyList<DocumentId> Copies => copies;

    /// <summary>Adds a name. A class that version 0.3.0 stored under two names gets neither, because either would lose data.</summary>
    public void AddName(int declarationStart, string name)
    {
        if (_names.TryGetValue(declarationStart, out var other) && other != name)
        {
            _disputed.Add(declarationStart);
        }

        _names[declarationStart] = name;
    }

    public void WriteLiteral(NameOfUse use) => _literals.Add(new TextChange(use.Span, use.Literal));

    /// <summary>Returns the new text; null if a project could not compile it, because it lacks the attribute.</summary>
    public async Task<SourceText?> CreateTextAsync(Solution solution, CancellationToken token)
    {
        var names = _names.Where(name => !_disputed.Contains(name.Key)).ToList();
        var needsUsing = false;
        var isAmbiguous = false;
        foreach (var id in copies)
        {
            var model = (await solution.GetDocument(id)!.GetSemanticModelAsync(token).ConfigureAwait(false))!;
            if (model.Compilation.GetTypeByMetadataName(Symbols.RedisName) is not { } attribute)
            {
                return null;
            }

            foreach (var name in names)
            {
                var visible = model.LookupNamespacesAndTypes(name.Key, name: attribute.Name);
                needsUsing |= visible.IsEmpty;
                isAmbiguous |= visible.Any(other => !SymbolEqualityComparer.Default.Equals(other, attribute));
            }
        }

        var document = solution.GetDocument(copies[0])!;
        var text = await document.GetTextAsync(token).ConfigureAwait(false);
        var root = (CompilationUnitSyntax)(await document.GetSyntaxRootAsync(token).ConfigureAwait(false))!;
        var newLine = text.ToString().Contains("\r\n") ? "\r\n" : "\n";
        List<TextChange> changes = [];
        if (needsUsing && !isAmbiguous)
        {
            changes.Add(InsertUsing(root, text, newLine));
        }

        var attributeName = isAmbiguous ? $"global::{Symbols.LibraryNamespace}.RedisName" : "RedisName";
        foreach (var name in names)
        {
            var before = text.ToString(TextSpan.FromBounds(text.Lines.GetLineFromPosition(name.Key).Start, name.Key));
            var separator = string.IsNullOrWhiteSpace(before) ? newLine + before : " ";
            changes.Add(Insert(name.Key, $"[{attributeName}(\"{name.Value}\")]{separator}"));
        }

        return text.WithChanges(changes.Concat(_literals).OrderBy(change => change.Span.Start));
    }

    private static TextChange InsertUsing(CompilationUnitSyntax root, SourceText text, string newLine)
    {
        const string Directive = $"using {Symbols.LibraryNamespace};";
        var usings = root.Usings.Where(directive => !IsConditional(directive)).ToList();
        if (usings.Find(BelongsAfterOurs) is { } next)
        {
            return Insert(next.SpanStart, Directive + newLine);
        }

        if (usings.Count > 0 || root.Externs.Count > 0)
        {
            var last = usings.LastOrDefault() ?? (SyntaxNode)root.Externs.Last();
            return Insert(text.Lines.GetLineFromPosition(last.Span.End).End, newLine + Directive);
        }

        return Insert(EndOfHeader(root, text), Directive + newLine + newLine);
    }

    private static bool IsConditional(UsingDirectiveSyntax directive) => directive.GetLeadingTrivia().Any(trivia => trivia.IsDirective);

    private static bool BelongsAfterOurs(UsingDirectiveSyntax directive)
    {
        if (directive.GlobalKeyword.RawKind != 0)
        {
            return false;
        }

        if (directive.Alias is not null || directive.StaticKeyword.RawKind != 0)
        {
            return true;
        }

        var name = directive.NamespaceOrType.ToString();
        var isSystem = name == "System" || name.StartsWith("System.", StringComparison.Ordinal);
        return !isSystem && string.Compare(name, Symbols.LibraryNamespace, StringComparison.OrdinalIgnoreCase) > 0;
    }

    /// <summary>Returns the position after the last blank line that precedes the code, so that a comment stays with its class.</summary>
    private static int EndOfHeader(CompilationUnitSyntax root, SourceText text)
    {
        var end = 0;
        foreach (var trivia in root.GetLeadingTrivia().TakeWhile(trivia => trivia.GetStructure() is not IfDirectiveTriviaSyntax))
        {
            var isBlankLine = text.Lines.GetLineFromPosition(trivia.SpanStart).Span.IsEmpty;
            var mustComeFirst = trivia.GetStructure() is DirectiveTriviaSyntax and not RegionDirectiveTriviaSyntax;
            if (isBlankLine || mustComeFirst)
            {
                end = trivia.FullSpan.End;
            }
        }

        return end;
    }

    private static TextChange Insert(int position, string text) => new(new TextSpan(position, 0), text);
}
