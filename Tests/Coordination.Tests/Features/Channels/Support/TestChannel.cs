using System.Text.Json;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>A channel for <see cref="Said"/>, as one client uses it.</summary>
internal sealed class TestChannel(RedisDeployment deployment, string name, int capacity = 1000)
{
    private readonly ChannelTypes _types = new(
        new Dictionary<Type, RedisChannelOptions> { [typeof(Said)] = new() { Name = name, Capacity = capacity } },
        JsonSerializerOptions.Web);

    public RedisChannel Channel => _types.Of(typeof(Said)).Channel;

    private RedisChannels Channels => new(deployment, _types, TimeProvider.System, NullLogger<RedisChannels>.Instance);

    public Task BroadcastAsync(Said said) => Channels.BroadcastAsync(said);

    public Task<IAsyncDisposable> SubscribeAsync(Listener listener) => Channels.SubscribeAsync(listener);
}
