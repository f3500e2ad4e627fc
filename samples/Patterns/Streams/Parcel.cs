using AspireRedis.Coordination;

namespace Patterns.Streams;

/// <summary>The event. Each property becomes a field of the stream entry.</summary>
[RedisName("parcel")]
internal sealed record Parcel(string Town);
