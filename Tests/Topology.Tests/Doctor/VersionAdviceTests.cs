using AspireRedis.Harness;
using AspireRedis.Tool;
using AspireRedis.Tool.Doctor;

namespace AspireRedis.Topology.Tests.Doctor;

public sealed class VersionAdviceTests
{
    [Theory]
    [InlineData("Redis 7.0.15", "7.2.16")]
    [InlineData("Redis 7.4.9", "7.4.11")]
    [InlineData("Redis 8.0.6", "8.2.9")]
    [InlineData("Redis 8.8.0", "8.8.2")]
    [InlineData("Redis 8.10.0", "8.10.1")]
    [InlineData("Valkey 8.1.4", "8.1.9")]
    [InlineData("Valkey 9.1.0", "9.1.1")]
    public void Old_version_gets_advice(string product, string update)
        => Assert.Contains($"update to {update}", VersionAdvice.For(product), StringComparison.Ordinal);

    [Fact]
    public void Advice_names_the_date_of_its_table()
        => Assert.Matches(@"dates from [A-Z][a-z]+ 20\d\d", VersionAdvice.For("Redis 7.4.0"));

    [Theory]
    [InlineData("Redis 7.4.11")]
    [InlineData("Redis 8.8.2")]
    [InlineData("Valkey 9.1.1")]
    [InlineData("Redis ")]
    public void Current_or_unknown_version_gets_no_advice(string product) => Assert.Null(VersionAdvice.For(product));

    [Fact]
    public async Task Doctor_prints_its_advice_and_succeeds()
    {
        await using var own = await OwnServers.StartAsync();
        var product = (await Examination.ReadAsync(own.ConnectionString)).Facts.Servers.Single().Product;

        var (exitCode, output, _) = await Examination.RunAsync(own.ConnectionString);

        Assert.Equal(ExitCode.Success, exitCode);
        Assert.Equal(VersionAdvice.For(product) is not null, output.Contains($"Advice: {product}", StringComparison.Ordinal));
    }
}
