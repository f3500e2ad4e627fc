using AspireRedis.Harness;
using AspireRedis.Tool;
using AspireRedis.Tool.Doctor;
using Xunit;

namespace AspireRedis.Topology.Tests.Doctor;

public sealed class VersionAdviceTests
{
    [Theory]
    [InlineData("Redis 7.0.15", "7.2.14")]
    [InlineData("Redis 7.4.0", "7.4.9")]
    [InlineData("Redis 8.0.6", "8.2.6")]
    [InlineData("Valkey 8.1.1", "8.1.4")]
    public void Old_version_gets_advice(string product, string update)
        => Assert.Contains($"update to {update}", VersionAdvice.For(product), StringComparison.Ordinal);

    [Theory]
    [InlineData("Redis 7.4.9")]
    [InlineData("Redis 8.8.0")]
    [InlineData("Valkey 9.1.0")]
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
