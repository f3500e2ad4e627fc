namespace AspireRedis.Packages.Tests.Long;

/// <summary>Uses the template from the packed packages, with the commands of docs/get-started.md.</summary>
[Collection(PackedPackagesCollection.Name)]
public sealed class TemplateTests(PackedPackages packages)
{
    [Fact]
    public async Task New_application_starts_and_passes_its_test()
    {
        // The fixture has added the package source. The separate store leaves the user's own templates alone.
        string[] store = ["--debug:custom-hive", Path.Combine(packages.Projects, "installed-templates")];
        var package = Path.Combine(packages.Feed, $"AspireRedis.Templates.{packages.Version}.nupkg");

        await DotNet.RunAsync(packages.Projects, ["new", "install", package, .. store]);
        await DotNet.RunAsync(packages.Projects, ["new", "aspireredis", "-o", "my-cinema", .. store]);
        var output = await DotNet.RunAsync(packages.Projects, "test", "my-cinema");

        Assert.Matches(@"Failed:\s+0, Passed:\s+1,", output);
    }
}
