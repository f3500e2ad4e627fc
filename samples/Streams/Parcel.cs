using System.Text.Json.Serialization;
using AspireRedis.Coordination;

namespace Streams;

/// <summary>The event. Each property becomes a field of the stream entry.</summary>
internal sealed record Parcel(string Town)
{
    public static StreamTopic<Parcel> Topic { get; } = new("sample:parcels", "parcel", schemaVersion: 1, ParcelContract.Default.Parcel);
}

[JsonSerializable(typeof(Parcel))]
internal sealed partial class ParcelContract : JsonSerializerContext;
