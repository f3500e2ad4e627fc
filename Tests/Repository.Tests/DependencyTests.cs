namespace AspireRedis.Repository.Tests;

/// <summary>Checks the licences of all dependencies, because they also apply to users of our packages and of the shop.</summary>
public sealed class DependencyTests
{
    // These licences require only that their text is included.
    private static readonly string[] s_permitted = ["Apache-2.0", "BSD-2-Clause", "BSD-3-Clause", "MIT"];

    [Fact]
    public void Every_dependency_has_an_allowed_license()
    {
        var dependencies = Dependencies.ByProject.SelectMany(project => project).Distinct().ToList();
        Assert.NotEmpty(dependencies);
        Assert.All(dependencies, d => Assert.Contains(d.Licence, s_permitted));
    }
}
