using System.Text.RegularExpressions;

namespace AspireRedis.Repository.Tests;

/// <summary>Checks rules for the source code that the compiler does not check.</summary>
public sealed partial class SourceTreeTests
{
    private const int MaxColumns = 140;

    // Lines with a string literal may be longer, so that the whole text can be found with a search.
    [Fact]
    public void Code_lines_have_at_most_140_columns_unless_they_contain_a_string()
        => AssertNone(Find([".cs", ".lua"], line => line.Length > MaxColumns && !line.Contains('"', StringComparison.Ordinal)));

    [Fact]
    public void No_file_names_the_host_of_a_package_registry()
        => AssertNone(Find([".cs", ".lua", ".md", ".json", ".mjs", ".xml", ".props", ".targets", ".csproj", ".config", ".yml", ""],
            line => RegistryHost().IsMatch(line)));

    [Fact]
    public void Comments_contain_no_unfinished_work_markers()
        => AssertNone(Find([".cs", ".lua", ".csproj", ".props", ".targets"], line => LeftToDo().IsMatch(line)));

    [Fact]
    public void Production_scripts_have_unique_names()
    {
        var paths = SourceTree.Files(".lua").Where(path => !path.StartsWith("Tests/", StringComparison.Ordinal)).ToList();
        Assert.NotEmpty(paths);
        AssertNone(paths.GroupBy(Path.GetFileName).Where(same => same.Count() > 1).Select(same => string.Join(" and ", same)));
    }

    [Fact]
    public void Every_project_is_in_the_solution()
    {
        // Only a benchmark builds this project, so that nobody else has to download its packages.
        var projects = SourceTree.Files(".csproj").Except(["Benchmarks/SqlShop/SqlShop.csproj"])
            // The template's projects need the packed packages.
            .Where(path => !path.StartsWith("src/Templates/content/", StringComparison.Ordinal)).ToList();
        Assert.NotEmpty(projects);
        var solution = string.Join('\n', SourceTree.Lines("AspireRedis.sln")).Replace('\\', '/');
        AssertNone(projects.Where(path => !solution.Contains($"\"{path}\"", StringComparison.Ordinal)));
    }

    /// <summary>
    /// Background work must be started with <c>Background.Start</c>. Otherwise, the work would keep the ambient data of the current
    /// request, such as its trace and log scopes.
    /// </summary>
    [Fact]
    public void Packages_start_background_work_without_capturing_the_execution_context()
        => AssertNone(Find([".cs"], line => Starter().IsMatch(line) && !line.Contains("Background.Start(", StringComparison.Ordinal))
            .Where(place => PackageOfApplications().IsMatch(place) && !place.Contains("/Background.cs:", StringComparison.Ordinal)));

    [Fact]
    public void Packages_do_not_change_the_thread_pool_of_their_host()
        => AssertNone(Find([".cs"], line => line.Contains("ThreadPool.Set", StringComparison.Ordinal))
            .Where(place => PackageOfApplications().IsMatch(place)));

    [Fact]
    public void Failover_durability_and_switchover_code_uses_TimeProvider()
        => AssertNone(Find([".cs"], line => Regex.IsMatch(line, @"Stopwatch\.|TickCount|\.UtcNow"))
            .Where(place => place.StartsWith("src/Coordination/Connection/", StringComparison.Ordinal)));

    private static IEnumerable<string> Find(string[] extensions, Func<string, bool> isWrong)
    {
        var files = SourceTree.Files(extensions).ToList();
        Assert.NotEmpty(files);
        return files.SelectMany(path => SourceTree.Lines(path).Index()
            .Where(line => isWrong(line.Item)).Select(line => $"{path}:{line.Index + 1}"));
    }

    internal static void AssertNone(IEnumerable<string> places)
    {
        var found = places.ToList();
        Assert.True(found.Count == 0, $"{found.Count} places:\n{string.Join('\n', found)}");
    }

    [GeneratedRegex(@"nuget\.org|npmjs\.(org|com)|(deb|security)\.debian\.org|(archive|security)\.ubuntu\.com", RegexOptions.IgnoreCase)]
    private static partial Regex RegistryHost();

    [GeneratedRegex(@"\bTask\.Run\(|\bnew (Thread|Timer)\(|\.CreateTimer\(|\bConnectionMultiplexer\.Connect(Async)?\(")]
    private static partial Regex Starter();

    [GeneratedRegex("^src/(AspNetCore|Coordination|Regions)/")]
    private static partial Regex PackageOfApplications();

    [GeneratedRegex(@"\b(TO[D]O|FIX[M]E|X[X]X)\b")]
    private static partial Regex LeftToDo();
}
