using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Commits.Transactions;

public sealed class RedisInputLimitTests(RedisFixture redis) : InputLimitCases, IClassFixture<RedisFixture>
{
    public override async ValueTask InitializeAsync() => await redis.FlushAsync();

    [Fact]
    public async Task Inputs_just_below_the_limits_need_at_most_256_MB_of_heap()
    {
        Dictionary<string, string?> environment = new() { ["DOTNET_GCHeapHardLimit"] = "0x10000000" };
        await using var puppet = ServiceProcess.StartDotNet(
            BuiltProject.Path("Tests/Puppet"), environment, ["largest-inputs", redis.ConnectionString]);

        var exitCode = await puppet.WaitForExitAsync(TimeSpan.FromMinutes(2));

        Assert.True(exitCode == 0, puppet.Output);
        Assert.Contains("heap 256 MB", puppet.Output);
    }

    protected override void Connect(HostApplicationBuilder builder)
        => builder.Configuration["ConnectionStrings:redis"] = $"asyncTimeout=15000,{redis.ConnectionString}";

    protected override Task SoonAsync(Func<Task> assertions) => Eventually.HoldsAsync(assertions, "the assertions hold");
}
