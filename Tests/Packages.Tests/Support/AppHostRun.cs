using System.Text.RegularExpressions;
using AspireRedis.Harness;

namespace AspireRedis.Packages.Tests.Support;

/// <summary>Starts a built AppHost with <c>dotnet run</c>, because that command can hide its output.</summary>
internal static class AppHostRun
{
    public static readonly TimeSpan Bound = TimeSpan.FromMinutes(4);

    public static ServiceProcess Start(string project, string configuration, params string[] settings)
    {
        string[] run = ["run", "--project", project, "--no-build", "-c", configuration, "--", "--DcpPublisher:RandomizePorts=true"];
        var dotnet = Environment.GetEnvironmentVariable("DOTNET_HOST_PATH") ?? "dotnet";
        return ServiceProcess.Start(dotnet, [.. run, .. settings], workingDirectory: project);
    }

    /// <summary>Waits for the list of addresses, and returns the one with a name.</summary>
    public static async Task<string> ReadAddressAsync(this ServiceProcess appHost, string name)
    {
        await appHost.WaitForOutputAsync("Press Ctrl+C to stop it.", Bound);
        var line = Regex.Match(appHost.Output, $@"^    {name} +(?<url>http\S+)", RegexOptions.Multiline);
        Assert.True(line.Success, $"No address of {name} in:\n{appHost.Output}");
        return line.Groups["url"].Value;
    }

    /// <summary>Checks that a wrong setting ends the AppHost with one line, and without a stack trace.</summary>
    public static async Task AssertErrorIsPrintedAsync(string project, string configuration)
    {
        await using var appHost = Start(project, configuration, "--Redis:Mode=wrong");

        Assert.Equal(1, await appHost.WaitForExitAsync(Bound));
        var lastLine = appHost.Output.TrimEnd().Split('\n')[^1];
        Assert.Equal("AppHost: error: Redis:Mode is 'wrong', but must be auto, container or executable.", lastLine);
    }
}
