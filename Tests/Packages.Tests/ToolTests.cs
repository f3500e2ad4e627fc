using System.Diagnostics;
using AspireRedis.Harness;

namespace AspireRedis.Packages.Tests;

/// <summary>Installs the operator's tool from the packed folder, and uses it outside the repository.</summary>
[Collection(PackedPackagesCollection.Name)]
[Trait("Speed", "Long")]
public sealed class ToolTests(PackedPackages packages)
{
    private const string Password = "secret-of-the-server";

    private const string StoppedRegions = """
        {
          "Regions": {
            "Name": "us",
            "Regions": [
              { "Name": "us", "ConnectionString": "127.0.0.1:1,serviceName=us,password=a", "Servers": "127.0.0.1:2" },
              { "Name": "eu", "ConnectionString": "127.0.0.1:3,serviceName=eu,password=b", "Servers": "127.0.0.1:4" }
            ],
            "Witnesses": "127.0.0.1:5,127.0.0.1:6,127.0.0.1:7"
          }
        }
        """;

    private readonly string _folder = Path.Combine(packages.Projects, "tool");

    [Fact]
    public async Task Installed_tool_backs_up_and_restores_a_server()
    {
        await DotNet.RunAsync(packages.Projects,
            "tool", "install", "AspireRedis.Tool", "--version", packages.Version, "--source", packages.Feed, "--tool-path", _folder);
        await File.WriteAllTextAsync(Path.Combine(_folder, "regions.json"), StoppedRegions);
        await using var servers = await OwnServers.StartAsync(
            new() { Replicas = 0, Sentinels = 0, Password = Password, ServerSettings = ["appendfsync always"] });
        var server = servers.Server;
        await server.ExecuteAsync(default, "SET", "order", "saved");

        await RunAsync("region", "backup", "--dir", server.Directory, "--to", "shop.tar.gz", "--", "-u", $"redis://{server.Node.Address}");
        await server.ExecuteAsync(default, "SET", "order", "newer");
        await server.StopAsync();
        await RunAsync("region", "restore", "--dir", server.Directory, "--from", "shop.tar.gz", "--config", "regions.json");

        await server.StartAsync();
        Assert.Equal("saved", await server.ExecuteAsync(default, "GET", "order"));
    }

    private async Task RunAsync(params string[] arguments)
    {
        var start = new ProcessStartInfo(Path.Combine(_folder, "aspireredis"), arguments)
        {
            WorkingDirectory = _folder,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
            Environment =
            {
                // The tool needs this variable if .NET is not in its default folder.
                ["DOTNET_ROOT"] = DotNet.Root,
                ["REDISCLI_AUTH"] = Password,
            },
        };
        using var bound = new CancellationTokenSource(TimeSpan.FromMinutes(2));
        var result = await Process.RunAndCaptureTextAsync(start, bound.Token);
        Assert.True(result.ExitStatus.ExitCode == 0, result.StandardError);
        Assert.DoesNotContain("AUTH failed", result.StandardError);
    }
}
