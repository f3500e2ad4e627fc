using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace AspireRedis.Coordination;

/// <summary>Converts the values that a projection stores beside its rows, independently of the application's JSON options.</summary>
[JsonSourceGenerationOptions(
    JsonSerializerDefaults.Web, DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull, UseStringEnumConverter = true)]
[JsonSerializable(typeof(BuildState))]
[JsonSerializable(typeof(HistoryPosition))]
[JsonSerializable(typeof(RemovedRow))]
[JsonSerializable(typeof(ScanProgress))]
[JsonSerializable(typeof(List<ProjectionVersion>))]
internal sealed partial class ProjectionJson : JsonSerializerContext
{
    /// <summary>Returns null if the key does not exist.</summary>
    public static T? Parse<T>(StoredValue stored)
        where T : class
        => stored.Value is { } json ? JsonSerializer.Deserialize(json.Span, ContractOf<T>()) : null;

    public static byte[] ToBytes<T>(T value) => JsonSerializer.SerializeToUtf8Bytes(value, ContractOf<T>());

    private static JsonTypeInfo<T> ContractOf<T>() => (JsonTypeInfo<T>)Default.GetTypeInfo(typeof(T))!;
}
