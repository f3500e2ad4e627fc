using System.Xml.Linq;

namespace AspireRedis.Upgrade.Tests.Support;

/// <summary>
/// The program of format 3 after the upgrade steps of the changelog, outside this repository. It gets the packed packages through a
/// project reference, and <c>AspireRedis.Coordination</c> only through other packages. The analyzer must reach it all the same.
/// </summary>
internal sealed class UpgradedService : IDisposable
{
    private static readonly string[] s_packedProjects = ["Coordination", "Sagas", "AspNetCore", "EntityFrameworkCore"];

    private readonly TemporaryDirectory _directory = new();

    // With a new version, the packages cannot come from a cache.
    private readonly string _version = $"0.0.0-test.{DateTime.UtcNow.Ticks}";

    private string Feed => Path.Combine(_directory.Path, "feed");

    private string Project => Path.Combine(_directory.Path, "UpgradeService");

    /// <summary>Takes the steps, and returns the DLL.</summary>
    public async Task<string> BuildAsync()
    {
        await StoredFormat.Three.CopyServiceAsync(Project);
        await PackAsync();
        await ReferencePackagesAsync();

        // Without a Format, the program has the typed indexes. Steps.cs has the line with Redis:ApplicationName.
        await Shell.RunAsync(
            """
            cd "$1"
            dotnet format analyzers --diagnostics AR0001
            dotnet build -c "$2" -o out -warnaserror -nodeReuse:false --nologo -v q
            """,
            Project,
            BuiltProject.Configuration);
        return Path.Combine(Project, "out", "UpgradeService.dll");
    }

    public void Dispose() => _directory.Dispose();

    // These projects were built together with the tests.
    private async Task PackAsync()
    {
        foreach (var project in s_packedProjects)
        {
            await Shell.RunAsync(
                """dotnet pack "src/$1" --no-build -c "$2" -o "$3" -p:PackageVersion="$4" -nodeReuse:false --nologo -v q""",
                project,
                BuiltProject.Configuration,
                Feed,
                _version);
        }
    }

    private async Task ReferencePackagesAsync()
    {
        var file = Path.Combine(Project, "UpgradeService.csproj");
        var project = XDocument.Load(file);
        var references = project.Descendants("ProjectReference").First().Parent!;
        references.ReplaceNodes(new XElement("ProjectReference", new XAttribute("Include", "../Defaults/Defaults.csproj")));
        project.Save(file);

        await WriteAsync(
            "Defaults/Defaults.csproj",
            $"""
            <Project Sdk="Microsoft.NET.Sdk">
              <ItemGroup>
                <PackageReference Include="AspireRedis.AspNetCore" VersionOverride="{_version}" />
                <PackageReference Include="AspireRedis.EntityFrameworkCore" VersionOverride="{_version}" />
              </ItemGroup>
            </Project>
            """);
        await WriteAsync(
            "Directory.Build.props",
            """
            <Project>
              <PropertyGroup>
                <TargetFramework>net11.0</TargetFramework>
                <Nullable>enable</Nullable>
                <ImplicitUsings>enable</ImplicitUsings>
                <NuGetAudit>false</NuGetAudit>
                <!-- The folder of our packages is a second source, which central versions warn of. -->
                <NoWarn>$(NoWarn);NU1507</NoWarn>
              </PropertyGroup>
            </Project>
            """);
        File.Copy(Path.Combine(Repository.Root, "Directory.Packages.props"), Path.Combine(_directory.Path, "Directory.Packages.props"));

        // Our packages get a cache of their own. All others are in that of the machine.
        var cache = await Shell.RunAsync("dotnet nuget locals global-packages --list --force-english-output");
        await WriteAsync(
            "NuGet.config",
            $"""
            <configuration>
              <config>
                <add key="globalPackagesFolder" value="cache" />
              </config>
              <fallbackPackageFolders>
                <add key="machine" value="{cache.Trim().Split(": ", 2)[1]}" />
              </fallbackPackageFolders>
              <packageSources>
                <add key="packed" value="{Feed}" />
              </packageSources>
            </configuration>
            """);
    }

    private Task WriteAsync(string path, string text)
    {
        var file = Path.Combine(_directory.Path, path);
        Directory.CreateDirectory(Path.GetDirectoryName(file)!);
        return File.WriteAllTextAsync(file, text);
    }
}
