using System.IO.Compression;
using System.Xml.Linq;
using AspireRedis.Harness;

namespace AspireRedis.Packages.Tests;

/// <summary>Tests the packages that <c>dotnet pack</c> creates.</summary>
[Collection(PackedPackagesCollection.Name)]
[Trait("Speed", "Long")]
public sealed class PackageTests(PackedPackages packages)
{
    private static readonly string[] s_packages = ["AspireRedis.AspNetCore", "AspireRedis.Coordination", "AspireRedis.DistributedLock",
        "AspireRedis.EntityFrameworkCore", "AspireRedis.Hosting", "AspireRedis.Regions", "AspireRedis.Sagas", "AspireRedis.Testing",
        "AspireRedis.Topology"];

    [Fact]
    public void Exactly_the_expected_packages_are_built_with_symbols()
        => Assert.Equal(
            s_packages.Append("AspireRedis.Tool").SelectMany(p => new[] { $"{p}.{packages.Version}.nupkg", $"{p}.{packages.Version}.snupkg" })
                .Append($"AspireRedis.Templates.{packages.Version}.nupkg").Order(StringComparer.Ordinal),
            Directory.EnumerateFiles(packages.Feed).Select(f => Path.GetFileName(f)).Order(StringComparer.Ordinal));

    [Fact]
    public void Client_package_includes_its_configuration_schema()
    {
        using var zip = ZipFile.OpenRead(Path.Combine(packages.Feed, $"AspireRedis.AspNetCore.{packages.Version}.nupkg"));

        Assert.NotNull(zip.GetEntry("ConfigurationSchema.json"));
        Assert.NotNull(zip.GetEntry("buildTransitive/net11.0/AspireRedis.AspNetCore.targets"));
    }

    [Theory]
    [InlineData("AspireRedis.AspNetCore", "src/AspNetCore")]
    [InlineData("AspireRedis.Coordination", "src/Coordination")]
    [InlineData("AspireRedis.DistributedLock", "src/DistributedLock")]
    [InlineData("AspireRedis.EntityFrameworkCore", "src/EntityFrameworkCore")]
    [InlineData("AspireRedis.Hosting", "src/Hosting")]
    [InlineData("AspireRedis.Regions", "src/Regions")]
    [InlineData("AspireRedis.Sagas", "src/Sagas")]
    [InlineData("AspireRedis.Testing", "src/Testing")]
    [InlineData("AspireRedis.Topology", "src/Topology")]
    public void Each_package_has_descriptive_metadata(string package, string folder)
    {
        using var zip = ZipFile.OpenRead(Path.Combine(packages.Feed, $"{package}.{packages.Version}.nupkg"));
        using var nuspec = zip.GetEntry($"{package}.nuspec")!.Open();
        var metadata = XDocument.Load(nuspec).Root!.Elements().Single(e => e.Name.LocalName == "metadata");
        string Of(string name) => metadata.Elements().Single(e => e.Name.LocalName == name).Value;

        Assert.Equal("MIT", Of("license"));
        Assert.Equal("README.md", Of("readme"));
        Assert.True(Of("description").Length > 60);
        Assert.Contains("redis", Of("tags").Split(' '));
        Assert.NotNull(zip.GetEntry($"lib/net11.0/{package}.dll"));
        Assert.NotNull(zip.GetEntry($"lib/net11.0/{package}.xml"));
        using var readme = new StreamReader(zip.GetEntry("README.md")!.Open());
        Assert.Equal(File.ReadAllText(Path.Combine(Repository.Root, folder, "README.md")), readme.ReadToEnd());
        var dependencies = metadata.Descendants().Where(e => e.Name.LocalName == "dependency")
            .ToDictionary(d => d.Attribute("id")!.Value, d => d.Attribute("version")!.Value);
        // Our packages use each other's internals, so they must all have exactly the same version.
        Assert.All(dependencies.Where(d => s_packages.Contains(d.Key)), d => Assert.Equal($"[{packages.Version}]", d.Value));
        // A package must depend only on the packages that its project references, not on every package whose version is pinned in this
        // repository.
        var project = XDocument.Load(Directory.EnumerateFiles(Path.Combine(Repository.Root, folder), "*.csproj").Single());
        Assert.Equal(
            project.Descendants("PackageReference").Select(r => r.Attribute("Include")!.Value).Order(StringComparer.Ordinal),
            dependencies.Keys.Except(s_packages).Order(StringComparer.Ordinal));
    }
}
