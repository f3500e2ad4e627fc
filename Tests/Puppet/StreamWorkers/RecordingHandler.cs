using System.Globalization;
using AspireRedis.Coordination;
using AspireRedis.Puppet.Holding;

namespace AspireRedis.Puppet.StreamWorkers;

/// <summary>Appends each event's number to a Redis list for its partition key, exactly once. Tests check the order of the list.</summary>
public sealed class RecordingHandler(Inbox inbox) : IStreamHandler<Numbered>
{
    private static readonly RedisScript s_push = RedisScript.Load<RecordingHandler>("push-once");

    private int _announced;

    /// <summary>Returns the key of the list for numbers that end with the given digit.</summary>
    public static string ListOf(StreamTopic<Numbered> topic, int digit)
    {
        var key = digit.ToString(CultureInfo.InvariantCulture);
        return $"{topic.Partition(key).Key}:effects:{key}";
    }

    public async Task<HandlerResult> HandleAsync(StreamMessage<Numbered> message, CancellationToken cancellationToken)
    {
        if (Interlocked.Exchange(ref _announced, 1) == 0)
        {
            Console.WriteLine($"holding {message.Value.Number}");
        }
        // The delay ensures that several events are in progress when the process is killed.
        await Task.Delay(1, cancellationToken);
        var list = $"{message.Topic.Key}:effects:{message.Value.Number % 10}";
        await inbox.CommitAsync(message, s_push, [list], [message.Value.Number], [], cancellationToken: cancellationToken);
        return HandlerResult.Acknowledged;
    }
}
