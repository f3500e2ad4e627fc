using System.Text.Json;
using AspireRedis.Tool;
using AspireRedis.Tool.Doctor;
using AspireRedis.Tool.Doctor.Reading;

namespace AspireRedis.Topology.Tests.Support;

/// <summary>Runs the <c>doctor</c> command in the same way as the command line.</summary>
internal static class Examination
{
    /// <summary>Returns the IDs of the detected problems in alphabetical order.</summary>
    public static async Task<IReadOnlyList<string>> OfAsync(string connectionString)
    {
        var (exitCode, output, errors) = await RunAsync([connectionString, "--json"]);
        Assert.True(exitCode is ExitCode.Success or ExitCode.ProblemsFound, errors);
        using var report = JsonDocument.Parse(output);
        Assert.Equal(0, report.RootElement.GetProperty("notExamined").GetArrayLength());
        List<string> ids = [.. report.RootElement.GetProperty("findings").EnumerateArray().Select(f => f.GetProperty("id").GetString()!).Order()];
        Assert.Equal(ids.Count > 0, exitCode == ExitCode.ProblemsFound);
        return ids;
    }

    public static async Task<(int ExitCode, string Output, string Errors)> RunAsync(params string[] arguments)
    {
        using var output = new StringWriter();
        using var errors = new StringWriter();
        var exitCode = await CommandLine.RunAsync(["doctor", .. arguments], output: output, error: errors);
        return (exitCode, output.ToString(), errors.ToString());
    }

    public static Task<Deployment> ReadAsync(string connectionString)
        => new DeploymentReader(ConnectionChoice.Make(connectionString, null, _ => null)).ReadAsync(default);
}
