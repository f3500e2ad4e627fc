using Aspire.Hosting.ApplicationModel;
using Aspire.Hosting.Testing;
using AspireRedis.Harness;

namespace AspireRedis.Packages.Tests;

[Trait("Speed", "Long")]
public sealed class RedlockSampleTests
{
    [Fact]
    public async Task Lock_survives_a_stopped_minority_and_ends_without_a_majority()
    {
        using var bound = new CancellationTokenSource(TimeSpan.FromMinutes(4));
        var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.Redlock_AppHost>([$"--Redis:Mode={RedisMode.Available}"], bound.Token);
        await using var app = await builder.BuildAsync(bound.Token);
        await app.StartAsync(bound.Token);
        var first = await WaitForTokenAsync(above: 0);

        await RunAsync("locks-1", "stop");
        await RunAsync("locks-2", "stop");
        var current = await WaitForTokenAsync(above: first);
        var withMinorityStopped = await WaitForTokenAsync(above: current);

        await RunAsync("locks-3", "stop");
        await app.ResourceNotifications.WaitForResourceAsync("nightly-report", "No majority", bound.Token);

        await RunAsync("locks-1", "start");
        await WaitForTokenAsync(above: withMinorityStopped);

        async Task RunAsync(string node, string command)
        {
            var result = await app.ResourceCommands.ExecuteCommandAsync(node, command, bound.Token);
            Assert.True(result.Success, result.Message);
        }

        async Task<long> WaitForTokenAsync(long above)
        {
            var row = await app.ResourceNotifications.WaitForResourceAsync("nightly-report", e => TokenIn(e) > above, bound.Token);
            return TokenIn(row);
        }
    }

    private static long TokenIn(ResourceEvent row)
    {
        var source = row.Snapshot.Properties.FirstOrDefault(property => property.Name == CustomResourceKnownProperties.Source);
        var text = source?.Value as string;
        return long.TryParse(text?.Split(' ')[^1], out var token) ? token : 0;
    }
}
