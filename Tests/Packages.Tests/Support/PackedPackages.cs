using System.Globalization;
using AspireRedis.Harness;

namespace AspireRedis.Packages.Tests.Support;

/// <summary>
/// Packs the solution once into a folder that test projects use as a package source. Uses a new version each time, so that the packages
/// cannot come from a cache.
/// </summary>
public sealed class PackedPackages : IAsyncLifetime
{
#if DEBUG
    private const string Configuration = "Debug";
#else
    private const string Configuration = "Release";
#endif

    private readonly TemporaryDirectory _directory = new();

    /// <summary>Gets the version of all packages.</summary>
    public string Version { get; } = $"0.5.0-test.{DateTime.UtcNow.Ticks.ToString(CultureInfo.InvariantCulture)}";

    /// <summary>Gets the folder that contains the packages.</summary>
    public string Feed => Path.Combine(_directory.Path, "feed");

    /// <summary>Gets the folder for the test projects that use the packages.</summary>
    public string Projects => Path.Combine(_directory.Path, "projects");

    public async ValueTask InitializeAsync()
    {
        Directory.CreateDirectory(Feed);
        Directory.CreateDirectory(Projects);
        // The solution has already been built together with the tests.
        await DotNet.RunAsync(Repository.Root,
            "pack", "AspireRedis.sln", "--no-build", "-c", Configuration, "-o", Feed, $"-p:PackageVersion={Version}", "--nologo");
        // Adds the folder to the machine's package sources. Uses a separate cache for our packages, and the machine's cache for all others.
        var cache = (await DotNet.RunAsync(Projects, "nuget", "locals", "global-packages", "--list", "--force-english-output")).Trim()
            .Split(": ", 2)[1];
        await File.WriteAllTextAsync(Path.Combine(Projects, "NuGet.config"),
            $"""
            <configuration>
              <config>
                <add key="globalPackagesFolder" value="{Path.Combine(_directory.Path, "cache")}" />
              </config>
              <fallbackPackageFolders>
                <add key="machine" value="{cache}" />
              </fallbackPackageFolders>
              <packageSources>
                <add key="packed" value="{Feed}" />
              </packageSources>
            </configuration>
            """);
    }

    /// <summary>Creates an application with <c>dotnet new aspireredis</c>, and returns its folder.</summary>
    public async Task<string> CreateFromTemplateAsync(string name)
    {
        // A store for each application leaves the user's own templates alone, and has the package only once.
        string[] store = ["--debug:custom-hive", Path.Combine(Projects, "installed-templates", name)];
        var package = Path.Combine(Feed, $"AspireRedis.Templates.{Version}.nupkg");
        await DotNet.RunAsync(Projects, ["new", "install", package, .. store]);
        await DotNet.RunAsync(Projects, ["new", "aspireredis", "-o", name, .. store]);
        return Path.Combine(Projects, name);
    }

    /// <summary>Builds a program from <c>Snippets/Programs</c> as the reader of its guide would, and returns its DLL.</summary>
    public async Task<string> BuildExampleAsync(string template, string name, params (string Id, string Version)[] furtherPackages)
    {
        var project = Path.Combine(Projects, name);
        await DotNet.RunAsync(Projects, "new", template, "-n", name, "--no-restore");
        foreach (var (id, version) in furtherPackages.Append(("AspireRedis.AspNetCore", Version)))
        {
            await DotNet.RunAsync(project, "add", "package", id, "--version", version, "--no-restore");
        }

        var source = Path.Combine(Repository.Root, "Tests", "Packages.Tests", "Snippets", "Programs", $"{name}.cs");
        File.Copy(source, Path.Combine(project, "Program.cs"), overwrite: true);
        await DotNet.RunAsync(project, "build", "-warnaserror", "-p:NuGetAudit=false", "--nologo", "-o", "out");
        return Path.Combine(project, "out", $"{name}.dll");
    }

    public ValueTask DisposeAsync()
    {
        _directory.Dispose();
        return ValueTask.CompletedTask;
    }
}
