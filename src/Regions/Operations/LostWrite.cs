using System.Text.Json.Serialization;

namespace AspireRedis.Regions;

/// <summary>A write that the active region does not have. A failback saves each lost write as a line of a file.</summary>
/// <param name="Region">The region that accepted the write.</param>
/// <param name="Epoch">The epoch of that region.</param>
/// <param name="Server">The server that has the write.</param>
/// <param name="Encoding">The encoding of <paramref name="Command"/>: <c>utf-8</c>, or <c>base64</c> if a part is not valid UTF-8.</param>
/// <param name="Command">The command and its arguments.</param>
internal sealed record LostWrite(string Region, long Epoch, string Server, string Encoding, string[] Command);

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(LostWrite))]
internal sealed partial class LostWriteJson : JsonSerializerContext;
