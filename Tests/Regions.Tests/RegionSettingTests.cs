using AspireRedis.Harness;
using AspireRedis.Tool;
using AspireRedis.Tool.Region;

namespace AspireRedis.Regions.Tests;

/// <summary>Tests the section <c>Regions</c> as people type it.</summary>
public sealed class RegionSettingTests : IDisposable
{
    private const string Valid = """
        {
          "Regions": {
            "Name": "us",
            "MaxLag": "00:00:10",
            "PromoteAutomatically": true,
            "Regions": [
              { "Name": "us", "ConnectionString": "127.0.0.1:4,serviceName=us,password=hunter2", "Servers": "127.0.0.1:5" },
              { "Name": "eu", "ConnectionString": "127.0.0.1:6,serviceName=eu,password=other", "Servers": "127.0.0.1:7" }
            ],
            "Witnesses": "127.0.0.1:1,127.0.0.1:2,127.0.0.1:3"
          }
        }
        """;

    private readonly string _file = Path.GetTempFileName();

    public void Dispose() => File.Delete(_file);

    [Theory]
    [InlineData("\"00:00:10\"", "\"10s\"", "'Regions:MaxLag' is '10s', but must be [d.]hh:mm:ss")]
    [InlineData("\"00:00:10\"", "30", "'Regions:MaxLag' is '30'")]
    [InlineData("\"MaxLag\": \"00:00:10\"", "\"PromoteAfter\": 30", "'Regions:PromoteAfter' is '30'")]
    [InlineData("\"MaxLag\": \"00:00:10\"", "\"LeaseTtl\": 30", "'Regions:LeaseTtl' is '30'")]
    [InlineData("\"MaxLag\": \"00:00:10\"", "\"DownAfter\": 30", "'Regions:DownAfter' is '30'")]
    [InlineData("\"MaxLag\": \"00:00:10\"", "\"DownAfter\": \"00:00:01\"", "DownAfter must be between")]
    [InlineData("true", "\"yes\"", "'Regions:PromoteAutomatically' is 'yes', but must be true or false")]
    [InlineData("PromoteAutomatically", "Promote_Automatically", "'Regions:Promote_Automatically' is unknown")]
    [InlineData("\"Servers\": \"127.0.0.1:7\"", "\"Server\": \"127.0.0.1:7\"", "'Regions:Regions:1:Server' is unknown")]
    [InlineData("\"127.0.0.1:7\"", "[\"127.0.0.1:7\"]", "'Regions:Regions:1:Servers' must be a single value")]
    [InlineData("\"us\",\n", "\"US\",\n", "Regions:Name is 'US'")]
    [InlineData("true,", "true", "line 6")]
    [InlineData("true", "tru", "line 5")]
    [InlineData("\"MaxLag\"", "\"name\"", "duplicate key 'Regions:name'")]
    public async Task Tool_reports_a_bad_file_in_one_line(string right, string wrong, string cause)
    {
        await File.WriteAllTextAsync(_file, Valid.ReplaceLineEndings("\n").Replace(right, wrong, StringComparison.Ordinal));
        using var error = new StringWriter();

        var exitCode = await CommandLine.RunAsync(["region", "status", "--config", _file], output: TextWriter.Null, error: error);

        Assert.Equal(ExitCode.InvalidArguments, exitCode);
        var line = Assert.Single(error.ToString().Trim().Split('\n'));
        Assert.Contains(cause, line, StringComparison.Ordinal);
        Assert.DoesNotContain("hunter2", line, StringComparison.Ordinal);
    }

    [Fact]
    public void Case_of_keys_and_surrounding_white_space_do_not_matter()
    {
        File.WriteAllText(_file, Valid
            .Replace("\"us\"", "\" us \"", StringComparison.Ordinal)
            .Replace("MaxLag", "MAXLAG", StringComparison.Ordinal)
            .Replace("\"Name\": \"eu\"", "\"name\": \"eu\", \"link\": \"127.0.0.1:7 = 127.0.0.1:8\"", StringComparison.Ordinal));

        var options = RegionCommands.ReadOptions(_file);

        options.ValidateForAgent();
        Assert.Equal(("us", TimeSpan.FromSeconds(10), true), (options.Name, options.MaxLag, options.PromoteAutomatically));
        Assert.Equal(["us", "eu"], options.Regions.Select(region => region.Name));
        Assert.Equal("127.0.0.1:8", options.Regions[1].Links["127.0.0.1:7"]);
    }

    [Fact]
    public void Service_with_a_misspelled_region_name_does_not_start()
    {
        var builder = TestHost.CreateBuilder();
        builder.Configuration["Regions:Nmae"] = "us";

        var error = Assert.Throws<InvalidOperationException>(builder.AddRedisRegion);

        Assert.Contains("'Regions:Nmae' is unknown", error.Message, StringComparison.Ordinal);
    }
}
