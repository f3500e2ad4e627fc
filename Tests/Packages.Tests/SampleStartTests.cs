using AspireRedis.Harness;

namespace AspireRedis.Packages.Tests;

/// <summary>Tests what <c>dotnet run</c> prints for the AppHosts of the samples.</summary>
public sealed class SampleStartTests
{
    [Theory]
    [InlineData("Polyglot")]
    [InlineData("Redlock")]
    [InlineData("Sql")]
    [InlineData("Tickets")]
    public Task Wrong_setting_is_printed_on_one_line(string sample)
        => AppHostRun.AssertErrorIsPrintedAsync(AppHostOf(sample), BuiltProject.Configuration);

    [Fact]
    [Trait("Speed", "Long")]
    public async Task Printed_addresses_respond()
    {
        await using var appHost = AppHostRun.Start(AppHostOf("Tickets"), BuiltProject.Configuration, $"--Redis:Mode={RedisMode.Available}");
        using var http = new HttpClient();

        await appHost.WaitHealthyAsync(new Uri($"{await appHost.ReadAddressAsync("tickets")}/health"), AppHostRun.Bound);
        using var dashboard = await http.GetAsync(await appHost.ReadAddressAsync("Dashboard"));

        dashboard.EnsureSuccessStatusCode();
        Assert.DoesNotContain("login", dashboard.RequestMessage!.RequestUri!.AbsolutePath, StringComparison.Ordinal);
        await appHost.StopAsync();
    }

    private static string AppHostOf(string sample) => Path.Combine(Repository.Root, "samples", $"{sample}.AppHost");
}
