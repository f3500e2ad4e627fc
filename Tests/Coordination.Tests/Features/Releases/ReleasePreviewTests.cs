using AspireRedis.Coordination.Tests.Features.Releases.Support;
using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Releases;

/// <summary>Tests the start with which a pipeline asks whether a release would be admitted.</summary>
public sealed class ReleasePreviewTests(RedisFixture servers) : ReleaseHosts, IClassFixture<RedisFixture>
{
    private const string Setting = "Redis:ExitAfterReleaseCheck";

    public override async ValueTask InitializeAsync()
    {
        ConnectionString = servers.ConnectionString;
        await servers.FlushAsync();
    }

    [Theory]
    [InlineData("always", 0, "on 'archive' would be admitted.")]
    [InlineData("everysec", 1, "on 'archive' would be refused.\n- ")]
    public async Task Process_checks_each_deployment_writes_nothing_and_exits_with_the_verdict(string fsync, int exitCode, string verdict)
    {
        await using var archive = await OwnServers.StartAsync();
        await archive.Server.ExecuteAsync(default, "CONFIG", "SET", "appendfsync", fsync);
        string[] settings =
            [$"--{Setting}=true", $"--ConnectionStrings:redis={ConnectionString}", $"--ConnectionStrings:archive={archive.ConnectionString}"];

        await using var process = PuppetProcess.Start("ask", settings);

        Assert.Equal(exitCode, await process.WaitForExitAsync(Eventually.DefaultBound));
        await Eventually.HoldsAsync(
            () =>
            {
                Assert.Contains("on 'redis' would be admitted.", process.Output, StringComparison.Ordinal);
                Assert.Contains(verdict, process.Output, StringComparison.Ordinal);
                return Task.CompletedTask;
            },
            "the verdict is printed");
        Assert.DoesNotContain("The service has started.", process.Output, StringComparison.Ordinal);
        Assert.Equal([0L], await servers.Redis.OnEachPrimaryAsync("DBSIZE"));
        Assert.Equal(0L, await archive.Server.ExecuteAsync(default, "DBSIZE"));
    }

    [Fact]
    public async Task Preview_names_each_difference_even_in_Development_and_admits_nothing()
    {
        await RunAsync(1, redis => redis.AddHandler<Credited, Counting>("billing"));
        EnvironmentName = Environments.Development;

        var preview = await PreviewAsync(2, Rename);

        EnvironmentName = Environments.Production;
        Assert.False(preview.HasPassed);
        Assert.Equal($"This release of Cinema on 'redis' would be refused.\n- {await RefuseAsync(2, Rename)}", preview.Text);

        static void Rename(RedisCoordinationBuilder redis) => redis.AddHandler<Credited, Counting>("credits");
    }

    [Fact]
    public async Task Preview_fails_if_a_comparison_could_not_run()
    {
        var comparison = new Comparison("the table", _ => throw new IOException("The database is unavailable."));

        var preview = await PreviewAsync(1, redis => redis.Configure(options => options.Release.Comparisons.Add(_ => comparison)));

        Assert.False(preview.HasPassed);
        Assert.EndsWith("could not be checked completely.\n- Skipped the table: The database is unavailable.", preview.Text, StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Preview_fails_if_Redis_is_unavailable()
    {
        await using var own = await OwnServers.StartAsync();
        ConnectionString = own.ConnectionString;
        own.Server.Kill();

        var preview = await PreviewAsync(1, _ => { });

        Assert.False(preview.HasPassed);
        Assert.Contains("could not be checked. ", preview.Text, StringComparison.Ordinal);
    }

    private async Task<ReleasePreview> PreviewAsync(int build, Action<RedisCoordinationBuilder> configure)
    {
        ReleasePreview? result = null;
        Settings[Setting] = "true";
        await Assert.ThrowsAsync<InvalidProgramException>(
            () => DeployAsync(build, redis => configure(redis.Configure(options => options.Release.Exit = Exit))));
        Settings.Remove(Setting);
        return result!;

        void Exit(ReleasePreview preview)
        {
            result = preview;
            throw new InvalidProgramException("The process would end here.");
        }
    }
}
