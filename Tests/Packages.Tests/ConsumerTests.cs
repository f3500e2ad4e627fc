using System.Net;
using System.Text.RegularExpressions;
using AspireRedis.Harness;
using AspireRedis.Topology;

namespace AspireRedis.Packages.Tests;

/// <summary>Follows the steps in docs/tutorial/get-started.md with new projects and the packed packages.</summary>
[Collection(PackedPackagesCollection.Name)]
[Trait("Speed", "Long")]
public sealed partial class ConsumerTests(PackedPackages packages, RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Fact]
    public async Task Service_from_the_getting_started_guide_runs()
    {
        await DotNet.RunAsync(packages.Projects, "new", "web", "-n", "Api", "--no-restore");
        var project = Path.Combine(packages.Projects, "Api");
        await DotNet.RunAsync(project, "add", "package", "AspireRedis.AspNetCore", "--version", packages.Version, "--no-restore");
        await File.WriteAllTextAsync(Path.Combine(project, "Program.cs"), Block(Section("## Use the library"), "csharp"));

        await DotNet.RunAsync(project, "build", "-c", "Release", "-warnaserror", "--nologo", "-o", Path.Combine(project, "out"));

        var url = $"http://127.0.0.1:{PortAllocator.Next()}";
        await using var api = ServiceProcess.StartDotNet(Path.Combine(project, "out", "Api.dll"), new Dictionary<string, string?>
        {
            ["ConnectionStrings__redis"] = redis.ConnectionString,
            ["ASPNETCORE_URLS"] = url,
        });
        using var http = new HttpClient { BaseAddress = new Uri(url) };
        await Eventually.HoldsAsync(() => http.GetAsync("/"), "the service answers");

        Assert.Equal(HttpStatusCode.OK, await HoldAsync("1"));
        Assert.Equal(HttpStatusCode.OK, await HoldAsync("1"));
        await Eventually.TrueAsync(async () => await HoldAsync($"{Guid.NewGuid()}") == HttpStatusCode.OK, "the hold expires");

        async Task<HttpStatusCode> HoldAsync(string key) => (await http.SendAsync(
            new(HttpMethod.Post, "/seats/A1/hold?buyer=ann") { Headers = { { "Idempotency-Key", IdempotencyKey.Of(key) } } })).StatusCode;
    }

    [Fact]
    public async Task Outbox_works_in_an_application_that_pins_its_packages()
    {
        var project = Directory.CreateDirectory(Path.Combine(packages.Projects, "pinned")).FullName;
        await File.WriteAllTextAsync(Path.Combine(project, "Directory.Packages.props"),
            $"""
            <Project>
              <Import Project="{Path.Combine(Repository.Root, "Directory.Packages.props")}" />
              <ItemGroup>
                <PackageVersion Include="AspireRedis.AspNetCore;AspireRedis.EntityFrameworkCore" Version="{packages.Version}" />
              </ItemGroup>
            </Project>
            """);
        await File.WriteAllTextAsync(Path.Combine(project, "App.csproj"),
            $"""
            <Project Sdk="Microsoft.NET.Sdk.Web">
              <PropertyGroup>
                <TargetFramework>net11.0</TargetFramework>
                <ImplicitUsings>enable</ImplicitUsings>
                <Nullable>enable</Nullable>
              </PropertyGroup>
              <ItemGroup>
                <Compile Include="{Path.Combine(Repository.Root, "samples", "MovedApp", "*.cs")}" />
                <Compile Include="{Path.Combine(Repository.Root, "samples", "MovedApp", "*", "*.cs")}" />
                <PackageReference Include="AspireRedis.AspNetCore;AspireRedis.EntityFrameworkCore" />
                <PackageReference Include="MediatR;Microsoft.EntityFrameworkCore.Sqlite" />
                <PackageReference Include="Aspire.StackExchange.Redis" />
              </ItemGroup>
            </Project>
            """);
        await DotNet.RunAsync(project, "build", "-c", "Release", "--nologo", "-o", Path.Combine(project, "out"));

        await using var servers = await OwnServers.StartAsync(new());
        var url = $"http://127.0.0.1:{PortAllocator.Next()}";
        await using var app = ServiceProcess.StartDotNet(Path.Combine(project, "out", "App.dll"), new Dictionary<string, string?>
        {
            ["ConnectionStrings__redis"] = servers.ConnectionString,
            ["ConnectionStrings__orders"] = $"Data Source={Path.Combine(project, "orders.db")}",
            ["ConnectionStrings__stock"] = $"Data Source={Path.Combine(project, "stock.db")}",
            ["ASPNETCORE_URLS"] = url,
        });
        using var http = new HttpClient { BaseAddress = new Uri(url) };
        await Eventually.HoldsAsync(() => http.PostAsync("/sign-in?tenant=north&user=ann", content: null), "the service answers");
        Assert.Equal("100", await http.GetStringAsync("/stock"));
        (await http.PostAsync("/orders?quantity=3", content: null)).EnsureSuccessStatusCode();
        await Eventually.HoldsAsync(async () => Assert.Equal("97", await http.GetStringAsync("/stock")), "the event is handled");

        servers.Server.Kill();

        await Eventually.HoldsAsync(async () => Assert.Equal("Degraded", await http.GetStringAsync("/health")), "it stays ready");
        (await http.PostAsync("/orders?quantity=3", content: null)).EnsureSuccessStatusCode();
    }

    [Fact]
    public async Task AppHost_from_the_getting_started_guide_builds()
    {
        var hosting = AspireVersion().Match(File.ReadAllText(Path.Combine(Repository.Root, "Directory.Packages.props")))
            .Groups["version"].Value;
        var solution = Directory.CreateDirectory(Path.Combine(packages.Projects, "with-aspire")).FullName;
        await DotNet.RunAsync(solution, "new", "web", "-n", "Tickets", "--no-restore");
        var project = Directory.CreateDirectory(Path.Combine(solution, "AppHost")).FullName;
        await File.WriteAllTextAsync(Path.Combine(project, "AppHost.cs"), Block(Section("## Start Redis with Aspire"), "csharp"));
        await File.WriteAllTextAsync(Path.Combine(project, "AppHost.csproj"),
            $"""
            <Project Sdk="Microsoft.NET.Sdk">
              <PropertyGroup>
                <OutputType>Exe</OutputType>
                <TargetFramework>net11.0</TargetFramework>
                <ImplicitUsings>enable</ImplicitUsings>
                <Nullable>enable</Nullable>
              </PropertyGroup>
              <ItemGroup>
                <PackageReference Include="Aspire.Hosting.AppHost" Version="{hosting}" />
                <PackageReference Include="Aspire.Hosting.Dotnet" Version="{hosting}" />
                <PackageReference Include="AspireRedis.Hosting" Version="{packages.Version}" />
              </ItemGroup>
            </Project>
            """);

        var output = await DotNet.RunAsync(project, "build", "-c", "Release", "--nologo");

        Assert.Contains("0 Error(s)", output, StringComparison.Ordinal);
    }

    private static string Section(string heading)
    {
        const string PageName = "docs/tutorial/get-started.md";
        var page = File.ReadAllText(Path.Combine(Repository.Root, PageName));
        var start = page.IndexOf($"\n{heading}\n", StringComparison.Ordinal);
        Assert.True(start >= 0, $"{PageName} has no section '{heading}'.");
        var end = page.IndexOf("\n## ", start + 1, StringComparison.Ordinal);
        return page[start..(end < 0 ? page.Length : end)];
    }

    /// <summary>Returns the first code block in the given language.</summary>
    private static string Block(string section, string language)
    {
        var match = Regex.Match(section, $"^```{language}\n(?<code>.*?)^```", RegexOptions.Multiline | RegexOptions.Singleline);
        Assert.True(match.Success, $"No {language} in:\n{section}");
        return match.Groups["code"].Value;
    }

    [GeneratedRegex("<AspireVersion>(?<version>[^<]+)<")]
    private static partial Regex AspireVersion();
}
