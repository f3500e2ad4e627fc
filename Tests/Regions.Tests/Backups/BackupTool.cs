using System.Text.Json;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Tool;

namespace AspireRedis.Regions.Tests.Backups;

/// <summary>Runs the operator's commands for one backup file.</summary>
internal sealed class BackupTool : IDisposable
{
    private readonly TemporaryDirectory _directory = new();

    /// <param name="configuration">The file that lists the regions; null for regions whose servers do not respond.</param>
    public BackupTool(string? configuration = null)
    {
        Configuration = configuration ?? Path.Combine(Folder, "regions.json");
        if (configuration is null)
        {
            var options = RegionOptionsTests.Valid();
            var regions = options.Regions.Select(region => new { region.Name, region.ConnectionString, region.Servers });
            var section = new { options.Name, options.Witnesses, Regions = regions };
            File.WriteAllText(Configuration, JsonSerializer.Serialize(new { Regions = section }));
        }
    }

    public string Folder => _directory.Path;

    public string Archive => Path.Combine(Folder, "my backup.tar.gz");

    private string Configuration { get; }

    public Task<string> BackUpAsync(RedisProcess server, int expected = ExitCode.Success)
        => RunAsync(expected, ["backup", "--dir", server.Directory, "--to", Archive, "--", .. server.CliOptions]);

    public Task<string> RestoreAsync(RedisProcess server, int expected = ExitCode.Success)
        => RunAsync(expected, "restore", "--dir", server.Directory, "--from", Archive);

    /// <summary>Runs a command, checks its exit code, and returns everything that it has printed.</summary>
    public async Task<string> RunAsync(int expected, params string[] arguments)
    {
        using var text = new StringWriter();
        var exitCode = await CommandLine.RunAsync(["region", "--config", Configuration, .. arguments], output: text, error: text);
        Assert.True(exitCode == expected, $"The exit code is {exitCode} instead of {expected}: {text}");
        return text.ToString();
    }

    public void Dispose() => _directory.Dispose();
}
