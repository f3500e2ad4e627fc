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
    /// <summary>Gets the store in which the attempts of an unfinished request commit; see <see cref="KeyStores"/>.</summary>
    /// <remarks>It is null after an attempt of version 0.4, which may have used any store of its service.</remarks>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string? Store { get; init; }

    /// <summary>Returns the beginning of the Redis keys for the requests of one application in one partition.</summary>
    public static string PrefixOf(string application, string partition)
        => $"idempotency:{StreamKeys.Escape(application)}:{partition}";

    public static async Task<StoredRequest?> ReadAsync(Transaction tx, string key)
    {
        var stored = await tx.ReadAsync(key).ConfigureAwait(false);
        return stored is { } json ? JsonSerializer.Deserialize(json.Span, IdempotencyJson.Default.StoredRequest) : null;
    }

    /// <summary>Returns the request as it is stored after its end.</summary>
    public StoredRequest EndWith(StoredResponse response) => this with { Response = response, Store = null };

    public byte[] ToJson() => JsonSerializer.SerializeToUtf8Bytes(this, IdempotencyJson.Default.StoredRequest);
}

[JsonSerializable(typeof(StoredRequest))]
internal sealed partial class IdempotencyJson : JsonSerializerContext;
