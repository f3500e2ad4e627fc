using AspireRedis.Tool;

namespace AspireRedis.Regions.Tests;

/// <summary>Tests invalid arguments for <c>aspireredis region</c>.</summary>
public sealed class CommandLineTests
{
    [Theory]
    [InlineData("command was not provided")]
    [InlineData("'demote'", "demote")]
    [InlineData("'--yes'", "status", "--yes")]
    [InlineData("'--accept-loss'", "switch", "--accept-loss")]
    [InlineData("'us'", "promote", "eu", "us")]
    [InlineData("'--config'", "status", "--config")]
    [InlineData("'--file' is required", "failback", "eu")]
    [InlineData("'--to' is required", "backup", "--dir", ".")]
    [InlineData("'--from' is required", "restore")]
    [InlineData("'/no/such/folder'", "restore", "--dir", "/no/such/folder")]
    [InlineData("./run --regions", "status", "--config", "/no/such/file")]
    public async Task Error_names_the_invalid_arguments(string message, params string[] arguments)
    {
        using var output = new StringWriter();
        using var error = new StringWriter();

        var exitCode = await CommandLine.RunAsync(["region", .. arguments], output: output, error: error);

        Assert.Equal((ExitCode.InvalidArguments, ""), (exitCode, output.ToString()));
        Assert.Contains(message, error.ToString(), StringComparison.Ordinal);
    }
}
