using AspireRedis.Harness;

namespace AspireRedis.Packages.Tests.Support;

/// <summary>A web project with one <c>Program.cs</c> of these tests. Each set of symbols gives another release.</summary>
internal sealed class ReleaseProject(string directory, string name)
{
    private string Folder => Path.Combine(directory, name);

    /// <summary>Builds the releases. The source is a folder of this test project.</summary>
    public async Task BuildAsync(string source, params IEnumerable<string> releases)
    {
        // This folder has the library and its dependencies.
        var libraries = Path.GetDirectoryName(BuiltProject.Path("samples/Polyglot"));
        Directory.CreateDirectory(Folder);
        File.Copy(Path.Combine(Repository.Root, "Tests", "Packages.Tests", source, "Program.cs"), Path.Combine(Folder, "Program.cs"));
        await File.WriteAllTextAsync(Path.Combine(Folder, $"{name}.csproj"), $"""
            <Project Sdk="Microsoft.NET.Sdk.Web">
              <PropertyGroup>
                <TargetFramework>net11.0</TargetFramework>
                <ImplicitUsings>enable</ImplicitUsings>
                <Nullable>enable</Nullable>
                <DefineConstants>$(Symbols.Replace(' ', ';'))</DefineConstants>
              </PropertyGroup>
              <ItemGroup>
                <Reference Include="{libraries}/*.dll" Exclude="{libraries}/Polyglot.dll" />
              </ItemGroup>
            </Project>
            """);
        await DotNet.RunAsync(Folder, "restore");
        foreach (var symbols in releases)
        {
            await DotNet.RunAsync(Folder, "build", "--no-restore", $"-p:Symbols={symbols}", "-o", OutputOf(symbols));
        }
    }

    /// <summary>Starts an instance of a release in production.</summary>
    public ServiceProcess Start(string symbols, Uri url, string connectionString)
    {
        string[] arguments =
        [
            $"--urls={url}", "--environment=Production", "--Logging:LogLevel:Default=Warning",
            $"--ConnectionStrings:redis={connectionString}",
        ];
        return ServiceProcess.StartDotNet(Path.Combine(OutputOf(symbols), $"{name}.dll"), arguments: arguments);
    }

    private string OutputOf(string symbols) => Path.Combine(directory, "out", name, symbols.Replace(' ', '-'));
}
