using System.Text.RegularExpressions;

namespace AspireRedis.Repository.Tests;

/// <summary>
/// Checks that all tests listed in <c>Tests/guarantees.md</c> exist and are not long tests, so that CI runs them.
/// </summary>
public sealed partial class GuaranteeTests
{
    [Fact]
    public void Each_documented_guarantee_cites_existing_tests_that_run_in_CI()
    {
        var types = SourceTree.Files(".cs").Where(path => path.StartsWith("Tests/", StringComparison.Ordinal))
            .SelectMany(path => TypePattern().Matches(File.ReadAllText(Path.Combine(SourceTree.Root, path))))
            .Where(type => !IsLong(type))
            .ToLookup(Name);
        var rows = string.Join('\n', SourceTree.Lines("Tests/guarantees.md"))
            .Split("\n\n")
            .Where(paragraph => paragraph.StartsWith("| guarantee", StringComparison.Ordinal))
            .SelectMany(table => table.Split('\n', StringSplitOptions.RemoveEmptyEntries).Skip(2))
            .ToList();
        Assert.NotEmpty(rows);

        var wrong = rows.Where(row => !TestName().IsMatch(row)).Concat(rows.SelectMany(row => TestName().Matches(row))
            .Where(test => !Exists(types, test.Groups["type"].Value, Name(test))).Select(test => test.Value)).ToList();

        Assert.True(wrong.Count == 0, $"These tests do not exist, or are long tests:\n{string.Join('\n', wrong)}");
    }

    /// <summary>Searches for the test in the type and its base types.</summary>
    private static bool Exists(ILookup<string, Match> types, string type, string test)
        => types[type].Any(declaration => TestPattern().Matches(declaration.Groups["body"].Value)
            .Any(method => Name(method) == test && !IsLong(method))
            || BaseType().Matches(declaration.Groups["head"].Value).Any(@base => Exists(types, Name(@base), test)));

    private static bool IsLong(Match match) => match.Groups["attributes"].Value.Contains("\"Long\")]", StringComparison.Ordinal);

    private static string Name(Match match) => match.Groups["name"].Value;

    [GeneratedRegex(@"`(?<type>\w+)\.(?<name>\w+_\w+)`")]
    private static partial Regex TestName();

    [GeneratedRegex(@"^(?<attributes>(\[.*\n)*)public [a-z ]*class (?<name>\w+)(?<head>[\s\S]*?)(;$|^\{(?<body>[\s\S]*?)^\})",
        RegexOptions.Multiline)]
    private static partial Regex TypePattern();

    [GeneratedRegex(@"[:,]\s*(?<name>\w+Cases)\b")]
    private static partial Regex BaseType();

    [GeneratedRegex(@"^(?<attributes>    \[.*\n(    .*\n)*?)    public [\w ]+ (?<name>\w+)\(", RegexOptions.Multiline)]
    private static partial Regex TestPattern();
}
