using AspireRedis.Harness;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Tests.Features.Channels;

/// <summary>Tests environments that share a server, and are separated only by their databases.</summary>
[Trait("Speed", "Fast")]
public sealed class ChannelDatabaseTests(RedisFixture redis) : IClassFixture<RedisFixture>
{
    [Theory]
    [InlineData(",defaultDatabase=1", 1)]
    [InlineData(",defaultDatabase=1,channelPrefix=staging:", 0)]
    [InlineData("", 0)]
    public async Task Channel_handler_in_another_database_warns_at_the_start_without_a_prefix(string options, int warnings)
    {
        await using var host = await TestHost.StartAsync(redis.ConnectionString + options, app => app.AddChannelHandler<Audited, Idle>());

        Assert.Equal(warnings, CountWarnings(host));
    }

    [Fact]
    public async Task Configured_channel_in_another_database_warns_at_the_start()
    {
        await using var host = await TestHost.StartAsync(
            $"{redis.ConnectionString},defaultDatabase=1", app => app.ConfigureChannel<Audited>(channel => channel.Name = "audit"));

        Assert.Equal(1, CountWarnings(host));
    }

    [Fact]
    public async Task Sender_in_another_database_warns_once_when_it_first_sends()
    {
        await using var host = await TestHost.StartAsync($"{redis.ConnectionString},defaultDatabase=2");
        Assert.Equal(0, CountWarnings(host));

        await host.Store.WriteAsync(tx => tx.Broadcast(new Audited("first")));
        Assert.Equal(1, CountWarnings(host));

        await host.Get<IChannels>().BroadcastAsync(new Credited("second"));
        Assert.Equal(1, CountWarnings(host));
    }

    private static int CountWarnings(TestHost host)
        => host.Log.Lines.Count(line => line.Level == LogLevel.Warning && line.Text.Contains("channelPrefix", StringComparison.Ordinal));

    private sealed class Idle : IChannelHandler<Audited>
    {
        public Task HandleAsync(Audited message, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
