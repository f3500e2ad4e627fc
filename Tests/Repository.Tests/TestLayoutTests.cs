using System.Text.RegularExpressions;

namespace AspireRedis.Repository.Tests;

/// <summary>Checks the rules in <c>Tests/README.md</c>.</summary>
public sealed partial class TestLayoutTests
{
    private static IEnumerable<string> TestSources => SourceTree.Files(".cs").Where(path => TestProject().IsMatch(path));

    [Fact]
    public void Folders_of_the_library_tests_mirror_the_source()
    {
        const string Project = "Tests/Coordination.Tests/";
        var subjects = TestSources.Where(path => path.StartsWith(Project, StringComparison.Ordinal))
            .Select(path => Path.GetDirectoryName(path[Project.Length..].Split("Support/")[0]) ?? "")
            .ToHashSet();

        Assert.Contains("Locking", subjects);
        SourceTreeTests.AssertNone(subjects.Where(subject => !Exists($"src/Coordination/{subject}") && !Exists($"src/{subject}")));
    }

    // A misspelled trait would move its test to another tier without an error.
    [Fact]
    public void Each_trait_is_a_known_speed()
        => SourceTreeTests.AssertNone(TestSources.Where(path => UnknownTrait().IsMatch(Text(path))));

    [Fact]
    public void Fast_tests_neither_sleep_nor_cause_faults()
    {
        var fast = TestSources.SelectMany(path => FastClassOrMethod().Matches(Text(path)).Select(code => (path, code.Value))).ToList();
        var inherited = fast.Select(test => FileOfBaseClass(test.path, test.Value)).Intersect(TestSources).ToList();

        Assert.NotEmpty(fast);
        Assert.NotEmpty(inherited);
        SourceTreeTests.AssertNone(fast.Where(test => SleepOrFault().IsMatch(test.Value)).Select(test => test.path));
        SourceTreeTests.AssertNone(inherited.Where(path => SleepOrFault().IsMatch(Text(path))));
    }

    // A class of cases is in the same folder as its subclasses.
    private static string FileOfBaseClass(string path, string code)
    {
        var folder = path[..path.LastIndexOf('/')];
        return $"{folder}/{BaseClass().Match(code).Groups["name"].Value}.cs";
    }

    private static bool Exists(string folder) => Directory.Exists(Path.Combine(SourceTree.Root, folder));

    private static string Text(string path) => File.ReadAllText(Path.Combine(SourceTree.Root, path));

    [GeneratedRegex(@"^Tests/\w+\.Tests/")]
    private static partial Regex TestProject();

    [GeneratedRegex(@"\[Trait\((?!""Speed"", ""(Fast|Long)""\))")]
    private static partial Regex UnknownTrait();

    // The declaration ends where the next one with the same indentation begins.
    [GeneratedRegex(@"^(?<indent> *)\[Trait\(""Speed"", ""Fast""\)\][\s\S]*?(?=\n\n\k<indent>\S|\z)", RegexOptions.Multiline)]
    private static partial Regex FastClassOrMethod();

    [GeneratedRegex(@"\bclass \w+[^{;:]*: (?<name>\w+)")]
    private static partial Regex BaseClass();

    // A delay that is endless or follows a fake clock does not depend on real time.
    [GeneratedRegex(@"Task\.Delay\((?!Timeout\.Infinite|.*([Cc]lock|TimeProvider>))|Thread\.Sleep"
        + @"|\.(Kill|Freeze)\(|FaultyProxy|PuppetProcess|\[Program")]
    private static partial Regex SleepOrFault();
}
