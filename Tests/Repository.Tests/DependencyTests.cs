using Xunit;

namespace AspireRedis.Repository.Tests;

/// <summary>Checks the licences of all dependencies, because they also apply to users of our packages and of the shop.</summary>
public sealed class DependencyTests
{
    /// <summary>
    /// The environment variable that makes this test write the page instead of comparing it. <c>eng/sbom</c> sets the variable.
    /// </summary>
    private const string WriteVariable = "WRITE_DEPENDENCIES";

    private const string Head = "| package | version | licence |\n| --- | --- | --- |\n";

    // These licences require only that their text is included.
    private static readonly string[] s_permitted = ["Apache-2.0", "BSD-2-Clause", "BSD-3-Clause", "MIT"];

    [Fact]
    public void Every_dependency_has_an_allowed_license()
    {
        var dependencies = Dependencies.ByProject.SelectMany(project => project).Distinct().ToList();
        Assert.NotEmpty(dependencies);
        Assert.All(dependencies, d => Assert.Contains(d.Licence, s_permitted));
    }

    [Fact]
    public void Dependencies_page_lists_every_dependency()
    {
        var page = Path.Combine(SourceTree.Root, "docs", "reference", "dependencies.md");
        var text = File.ReadAllText(page);
        var table = Head + string.Concat(Dependencies.ByProject.SelectMany(project => project).Distinct()
            .OrderBy(d => d.Id, StringComparer.OrdinalIgnoreCase).ThenBy(d => d.Version, StringComparer.Ordinal)
            .Select(d => $"| {d.Id} | {d.Version} | {d.Licence} |\n"));
        var at = text.IndexOf(Head, StringComparison.Ordinal);
        Assert.True(at >= 0, "docs/reference/dependencies.md has no table.");
        if (Environment.GetEnvironmentVariable(WriteVariable) is not null)
        {
            File.WriteAllText(page, text[..at] + table);
            return;
        }
        Assert.True(text[at..] == table, $"docs/reference/dependencies.md is outdated. Run eng/sbom to update it. It must end with:\n{table}");
    }
}
