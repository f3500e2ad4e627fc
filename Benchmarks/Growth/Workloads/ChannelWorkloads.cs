using AspireRedis.Coordination;
using static AspireRedis.Benchmarks.Growth.Workload;

namespace AspireRedis.Benchmarks.Growth.Workloads;

internal static class ChannelWorkloads
{
    public static Workload[] All { get; } =
    [
        .. Linear("channels.messages", 80, "messages", scene => BroadcastAsync(scene, scene.Size, subscribers: 1), Library),
        .. Linear("channels.subscribers", 40, "subscribers", scene => BroadcastAsync(scene, messages: 8, scene.Size), Library),
    ];

    private static async Task BroadcastAsync(Scene scene, int messages, int subscribers)
    {
        await scene.StartAsync();
        var channels = scene.Get<IChannels>();
        var subscribing = Enumerable.Range(0, subscribers).Select(_ => channels.SubscribeAsync(new NoteHandler(scene.Tally)));
        var subscriptions = await Task.WhenAll(subscribing);
        await scene.Meter.RepeatAsync(() => scene.UntilHandledAsync(messages * subscribers, SendAsync));
        await Task.WhenAll(subscriptions.Select(subscription => subscription.DisposeAsync().AsTask()));

        Task SendAsync() => Scene.EachAsync(messages, number => channels.BroadcastAsync(new Note(number)));
    }
}
