using System.Text.RegularExpressions;
using Xunit;

namespace AspireRedis.Repository.Tests.Full;

/// <summary>Checks the layout that <c>Tests/README.md</c> describes.</summary>
public sealed partial class TierTests
{
    private static readonly string[] s_tiers = ["Fast", "Full", "Long"];

    private static IEnumerable<string> TestSources => SourceTree.Files(".cs").Where(path => TestProject().IsMatch(path));

    // ./test selects tests by their namespace, so it would never run a test outside the tiers.
    [Fact]
    public void Every_test_file_is_in_one_of_the_expected_folders()
    {
        var tests = TestSources.Where(path => SourceTree.Lines(path).Any(TestAttribute().IsMatch)).ToList();

        Assert.NotEmpty(tests);
        SourceTreeTests.AssertNone(tests.Where(path => !s_tiers.Contains(FolderOf(path)) && FolderOf(path) != "Cases"));
    }

    [Fact]
    public void Test_namespace_matches_its_Fast_Full_or_Long_folder()
    {
        var sources = TestSources.Where(path => s_tiers.Contains(FolderOf(path))).ToList();

        Assert.NotEmpty(sources);
        SourceTreeTests.AssertNone(sources.Where(path => !TiersInNamespaceOf(path).SequenceEqual([FolderOf(path)])));
    }

    [Fact]
    public void Fast_tests_neither_sleep_nor_cause_faults()
    {
        var fast = TestSources.Where(path => FolderOf(path) == "Fast").ToList();

        Assert.NotEmpty(fast);
        SourceTreeTests.AssertNone(fast.Where(path => SourceTree.Lines(path).Any(SleepOrFault().IsMatch)));
    }

    private static string FolderOf(string path) => path.Split('/')[2];

    private static IEnumerable<string> TiersInNamespaceOf(string path)
    {
        var declaration = SourceTree.Lines(path).Single(line => line.StartsWith("namespace ", StringComparison.Ordinal));
        return declaration.TrimEnd(';').Split('.').Intersect(s_tiers);
    }

    [GeneratedRegex(@"^Tests/\w+\.Tests/")]
    private static partial Regex TestProject();

    [GeneratedRegex(@"^\s*\[\w*(Fact|Theory)\b")]
    private static partial Regex TestAttribute();

    // A delay that is endless or follows a fake clock does not depend on real time.
    [GeneratedRegex(@"Task\.Delay\((?!Timeout\.Infinite|.*[Cc]lock)|Thread\.Sleep|\.(Kill|Freeze)\(|FaultyProxy|PuppetProcess|\[Program")]
    private static partial Regex SleepOrFault();
}
