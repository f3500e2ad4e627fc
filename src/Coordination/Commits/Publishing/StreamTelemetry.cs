using System.Diagnostics;
using System.Globalization;

namespace AspireRedis.Coordination;

/// <summary>Creates the tags that identify a stream, and the spans of published events.</summary>
internal static class StreamTelemetry
{
    public static TagList Tags(StreamPart part, string? group = null)
    {
        var tags = new TagList { { "messaging.system", "redis" }, { "messaging.destination.name", part.Stream } };
        if (group is not null)
        {
            tags.Add("messaging.consumer.group.name", group);
        }

        if (part.Number is { } number)
        {
            tags.Add("messaging.destination.partition.id", number.ToString(CultureInfo.InvariantCulture));
        }

        return tags;
    }

    /// <summary>Starts the span of an event that is being published. It does not become the current span.</summary>
    public static Activity? StartSend(StreamPart part, string eventId)
    {
        if (!CoordinationDiagnostics.ActivitySource.HasListeners())
        {
            return null;
        }

        var tags = Tags(part);
        tags.Add("messaging.operation.type", "send");
        tags.Add("messaging.operation.name", "XADD");
        tags.Add("messaging.message.id", eventId);
        return CoordinationDiagnostics.StartDetached(
            $"send {part.Stream}", ActivityKind.Producer, Activity.Current, tags);
    }
}
