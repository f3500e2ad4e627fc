using System.Text.Json;
using System.Text.Json.Serialization;
using AspireRedis.Coordination;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>The request to which an idempotency key belongs.</summary>
/// <param name="Id">The id of the request.</param>
/// <param name="Fingerprint">The hash of the method, the path, the query and the content.</param>
/// <param name="Host">The host name. It is not in the fingerprint, so that <c>IgnoreHost</c> can change.</param>
/// <param name="Response">The response; null until the request has ended.</param>
internal sealed record StoredRequest(string Id, string Fingerprint, string Host, StoredResponse? Response = null)
{
    /// <summary>Returns the beginning of the Redis keys for the requests of one application in one partition.</summary>
    public static string PrefixOf(string application, string partition)
        => $"idempotency:{StreamKeys.Escape(application)}:{partition}";

    public static async Task<StoredRequest?> ReadAsync(Transaction tx, string key)
    {
        var stored = await tx.ReadAsync(key).ConfigureAwait(false);
        return stored is { } json ? JsonSerializer.Deserialize(json.Span, IdempotencyJson.Default.StoredRequest) : null;
    }

    public byte[] ToJson() => JsonSerializer.SerializeToUtf8Bytes(this, IdempotencyJson.Default.StoredRequest);
}

[JsonSerializable(typeof(StoredRequest))]
internal sealed partial class IdempotencyJson : JsonSerializerContext;
