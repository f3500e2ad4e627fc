using System.Text.Json.Nodes;
using AspireRedis.Harness;
using AspireRedis.Topology;
using StackExchange.Redis;

namespace AspireRedis.Packages.Tests;

/// <summary>Builds and runs the ForeignHost program, which uses the library together with other common packages.</summary>
[Collection(PackedPackagesCollection.Name)]
public sealed class ForeignHostTests(PackedPackages packages)
{
    private const string Remedy = "Remove PublishTrimmed and PublishAot";

    [Fact]
    public async Task Library_works_beside_a_cache_SignalR_a_health_check_and_OpenAPI()
    {
        var project = await CreateProjectAsync("foreign");
        await DotNet.RunAsync(project, "build", "--nologo", "-o", "out");
        AssertDocumentIsComplete(project);

        await using var own = await OwnServers.StartAsync();
        await using var admin = await ConnectionMultiplexer.ConnectAsync($"{own.ConnectionString},allowAdmin=true");
        await AssertDataStaysInItsDatabaseAsync(project, own.ConnectionString, admin);
        await AssertBuildDoesNotConnectAsync(project, own.ConnectionString, admin);
        await AssertStartNeedsReflectionAsync(project);
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Trimmed_service_refuses_to_start_even_with_reflection_for_JSON()
    {
        var project = await CreateProjectAsync("trimmed");
        string[] properties =
            ["-p:PublishTrimmed=true", "-p:JsonSerializerIsReflectionEnabledByDefault=true", "-p:OpenApiGenerateDocuments=false"];
        await DotNet.RunAsync(project, ["publish", "--nologo", "-o", "out", "--use-current-runtime", .. properties]);

        await using var service = ServiceProcess.Start(Path.Combine(project, "out", "App"), []);

        await service.WaitForOutputAsync(Remedy);
    }

    private static void AssertDocumentIsComplete(string project)
    {
        var paths = JsonNode.Parse(File.ReadAllText(Path.Combine(project, "App.json")))!["paths"]!.AsObject();
        string[] expected = ["/broadcast", "/cache/{text}", "/lock", "/sales", "/stock", "/stock/{count}"];
        Assert.Equal(expected, paths.Select(path => path.Key).Order(StringComparer.Ordinal));
        Assert.Contains("Idempotency-Key", paths["/sales"]!.ToJsonString(), StringComparison.Ordinal);
    }

    /// <summary>Runs one instance that adds the cache before the library, and one that adds it afterwards.</summary>
    private static async Task AssertDataStaysInItsDatabaseAsync(string project, string redis, ConnectionMultiplexer admin)
    {
        var ours = admin.GetDatabase(0);
        var cache = admin.GetDatabase(1);
        await ours.StringSetAsync("stocktake:{default}", "another holder", TimeSpan.FromMinutes(10));
        foreach (var (isCacheFirst, stock) in new[] { (true, 5), (false, 8) })
        {
            var url = $"http://127.0.0.1:{PortAllocator.Next()}";
            await using var service = ServiceProcess.StartDotNet(Path.Combine(project, "out", "App.dll"), new Dictionary<string, string?>
            {
                ["ConnectionStrings__redis"] = redis,
                ["ConnectionStrings__cache"] = $"{redis},defaultDatabase=1",
                ["IsCacheFirst"] = $"{isCacheFirst}",
                ["ASPNETCORE_URLS"] = url,
            });
            using var http = new HttpClient { BaseAddress = new Uri(url) };
            http.DefaultRequestHeaders.Add("Idempotency-Key", $"{Guid.NewGuid()}");
            await service.WaitHealthyAsync(new Uri($"{url}/health"));

            foreach (var path in (string[])[$"/stock/{stock}", "/sales", $"/cache/{stock}", "/broadcast"])
            {
                (await http.PostAsync(path, content: null)).EnsureSuccessStatusCode();
            }

            await Eventually.HoldsAsync(async () => Assert.Equal($"{stock - 1}", await http.GetStringAsync("/stock")), "the sale is handled");
            Assert.EndsWith($$"""{"count":{{stock - 1}}}""", await ours.StringGetAsync("stock:{default}:sofa"), StringComparison.Ordinal);
            Assert.Equal("false", await http.GetStringAsync("/lock"));
            Assert.Equal($"{stock}", await cache.HashGetAsync("greeting", "data"));
            Assert.Equal(1, (long)await cache.ExecuteAsync("DBSIZE"));
            Assert.Equal(0, await service.StopAsync());
        }
    }

    private static async Task AssertBuildDoesNotConnectAsync(string project, string redis, ConnectionMultiplexer admin)
    {
        var settings = new JsonObject { ["ConnectionStrings"] = new JsonObject { ["redis"] = redis } };
        await File.WriteAllTextAsync(Path.Combine(project, "appsettings.json"), settings.ToJsonString());
        File.Delete(Path.Combine(project, "App.json"));
        var before = await CountConnectionsAsync();

        await DotNet.RunAsync(project, "build", "--nologo", "-o", "out", "--no-restore", "--no-incremental");

        AssertDocumentIsComplete(project);
        Assert.Equal(before, await CountConnectionsAsync());

        async Task<string> CountConnectionsAsync()
        {
            var sections = await admin.GetServers()[0].InfoAsync("stats");
            return sections.Single().Single(field => field.Key == "total_connections_received").Value;
        }
    }

    /// <summary>Turns off the reflection of the JSON serializer, as <c>PublishTrimmed</c> and <c>PublishAot</c> do.</summary>
    private static async Task AssertStartNeedsReflectionAsync(string project)
    {
        var file = Path.Combine(project, "out", "App.runtimeconfig.json");
        var configuration = JsonNode.Parse(await File.ReadAllTextAsync(file))!;
        configuration["runtimeOptions"]!["configProperties"]!["System.Text.Json.JsonSerializer.IsReflectionEnabledByDefault"] = false;
        await File.WriteAllTextAsync(file, configuration.ToJsonString());

        await using var service = ServiceProcess.StartDotNet(Path.Combine(project, "out", "App.dll"));

        await service.WaitForOutputAsync(Remedy);
    }

    private async Task<string> CreateProjectAsync(string name)
    {
        var project = Directory.CreateDirectory(Path.Combine(packages.Projects, name)).FullName;
        File.Copy(Path.Combine(Repository.Root, "Tests", "Packages.Tests", "ForeignHost", "Program.cs"), Path.Combine(project, "Program.cs"));

        // Aspire's client brings the package AspNetCore.HealthChecks.Redis.
        await File.WriteAllTextAsync(Path.Combine(project, "App.csproj"),
            $"""
            <Project Sdk="Microsoft.NET.Sdk.Web">
              <PropertyGroup>
                <TargetFramework>net11.0</TargetFramework>
                <ImplicitUsings>enable</ImplicitUsings>
                <Nullable>enable</Nullable>
                <OpenApiDocumentsDirectory>.</OpenApiDocumentsDirectory>
              </PropertyGroup>
              <ItemGroup>
                <PackageReference Include="AspireRedis.AspNetCore" Version="{packages.Version}" />
                <PackageReference Include="Aspire.StackExchange.Redis" Version="17.0.0" />
                <PackageReference Include="Microsoft.AspNetCore.OpenApi" Version="11.0.1" />
                <PackageReference Include="Microsoft.AspNetCore.SignalR.StackExchangeRedis" Version="11.0.0" />
                <PackageReference Include="Microsoft.Extensions.ApiDescription.Server" Version="11.0.1" />
                <PackageReference Include="Microsoft.Extensions.Caching.StackExchangeRedis" Version="11.0.1" />
              </ItemGroup>
            </Project>
            """);
        return project;
    }
}
