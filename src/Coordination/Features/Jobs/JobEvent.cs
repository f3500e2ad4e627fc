using System.Security.Cryptography;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>The event whose deliveries are the attempts of one occurrence of a job.</summary>
/// <remarks>Each idle job has a timer with such an event. To save memory, all its data is in the event's id.</remarks>
/// <param name="Tag">A random text. The event is obsolete if the record of its job has another tag.</param>
/// <param name="Argument">The argument of the job; null if it has none.</param>
internal sealed record JobEvent(string Tag = "", string? Argument = null)
{
    public static string NewTag() => Convert.ToBase64String(RandomNumberGenerator.GetBytes(6));

    public static JobEvent Parse(string eventId)
    {
        var parts = eventId.Split(':', 2);
        return new JobEvent(parts[0], parts.ElementAtOrDefault(1));
    }

    public RedisValue[] ToFields()
    {
        var eventId = Argument is null ? Tag : $"{Tag}:{Argument}";
        return [StreamFields.RawEventId, eventId, StreamFields.RawSchemaVersion, 1];
    }
}
