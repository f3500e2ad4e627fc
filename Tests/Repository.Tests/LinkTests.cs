using System.Text.RegularExpressions;

namespace AspireRedis.Repository.Tests;

/// <summary>Checks that links between documents, and references from code to documents, point to existing files and headings.</summary>
public sealed partial class LinkTests
{
    [Fact]
    public void Links_in_documents_resolve()
        => SourceTreeTests.AssertNone(SourceTree.Files(".md").SelectMany(document => Link().Matches(InlineCode().Replace(Prose(document), ""))
            .Select(link => link.Groups["target"].Value)
            .Where(target => !target.Contains(':', StringComparison.Ordinal) && !Exists(Path.GetDirectoryName(document)!, target, document))
            .Select(target => $"{document}: {target}")));

    [Fact]
    public void Documents_named_in_code_exist()
        => SourceTreeTests.AssertNone(SourceTree.Files(".cs", ".lua", ".txt", "").SelectMany(file => Reference().Matches(Text(file))
            .Where(reference => !Exists("", reference.Value, file)).Select(reference => $"{file}: {reference.Value}")));

    [Fact]
    public void Code_that_the_table_of_patterns_names_is_on_the_first_screen_of_its_file()
    {
        var links = LinkToCode().Matches(Text("README.md"));

        Assert.NotEmpty(links);
        SourceTreeTests.AssertNone(links.Where(link => !IsOnFirstScreen(link)).Select(link => link.Value));

        static bool IsOnFirstScreen(Match link) => SourceTree.Lines(link.Groups["file"].Value)
            .Take(45)
            .Where(line => !line.TrimStart().StartsWith("//", StringComparison.Ordinal))
            .Any(line => line.Contains(link.Groups["code"].Value, StringComparison.Ordinal));
    }

    private static bool Exists(string folder, string target, string source)
    {
        var parts = target.Split('#', 2);
        var path = parts[0].Length == 0 ? source : Path.GetRelativePath(SourceTree.Root, Path.Combine(SourceTree.Root, folder, parts[0]));
        return Path.Exists(Path.Combine(SourceTree.Root, path)) && (parts.Length == 1 || Anchors(path).Contains(parts[1]));
    }

    /// <summary>Returns the anchors that GitHub creates for a document's headings.</summary>
    private static IEnumerable<string> Anchors(string document)
        => Heading().Matches(Prose(document))
            .Select(heading => Punctuation().Replace(heading.Groups["text"].Value.ToLowerInvariant(), "").Replace(' ', '-'))
            .GroupBy(anchor => anchor).SelectMany(same => same.Select((anchor, i) => i == 0 ? anchor : $"{anchor}-{i}"));

    private static string Prose(string document) => CodeBlock().Replace(Text(document), "");

    private static string Text(string path) => File.ReadAllText(Path.Combine(SourceTree.Root, path));

    [GeneratedRegex(@"\]\((?<target>[^)\s]+)\)|\bsrc(set)?=""(?<target>[^""]+)""")]
    private static partial Regex Link();

    [GeneratedRegex(@"\[`(?<code>[^`]+)`\]\((?<file>[^)]+\.(cs|json))\)")]
    private static partial Regex LinkToCode();

    [GeneratedRegex(@"\bdocs/[\w/-]+\.md(#[\w-]+)?")]
    private static partial Regex Reference();

    [GeneratedRegex("^#+ (?<text>.+)$", RegexOptions.Multiline)]
    private static partial Regex Heading();

    [GeneratedRegex(@"[^\w\- ]")]
    private static partial Regex Punctuation();

    [GeneratedRegex("^ *```.*?^ *```", RegexOptions.Multiline | RegexOptions.Singleline)]
    private static partial Regex CodeBlock();

    [GeneratedRegex("`[^`\n]+`")]
    private static partial Regex InlineCode();
}
