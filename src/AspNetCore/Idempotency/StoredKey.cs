using System.Text.Json;
using System.Text.Json.Serialization;
using AspireRedis.Coordination;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>The request to which an idempotency key belongs.</summary>
/// <param name="RequestId">The id of the request.</param>
/// <param name="Fingerprint">The hash of the method, the URL and the content.</param>
internal sealed record StoredKey(string RequestId, string Fingerprint);

/// <summary>The state of a request: either an attempt is running, or the request has its response.</summary>
/// <param name="Attempt">The random number of the running attempt. Redis deletes it unless the attempt renews it.</param>
/// <param name="Response">The response of the final commit.</param>
internal sealed record StoredRequest(long? Attempt, StoredResponse? Response);

/// <summary>Builds the Redis keys for the requests of one application in one partition.</summary>
internal sealed record RequestKeys(string Application, string Partition)
{
    private readonly string _prefix = $"idempotency:{StreamKeys.Escape(Application)}:{Partition}";

    /// <summary>Gets the key of the secret for <see cref="RequestIds"/>.</summary>
    public string Secret => $"{_prefix}:secret";

    /// <summary>Returns the key of a <see cref="StoredKey"/>.</summary>
    public string OfKey(string hash) => $"{_prefix}:key:{hash}";

    /// <summary>Returns the key of a <see cref="StoredRequest"/>.</summary>
    public string OfRequest(string id) => $"{_prefix}:request:{id}";
}

[JsonSourceGenerationOptions(DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull)]
[JsonSerializable(typeof(StoredKey))]
[JsonSerializable(typeof(StoredRequest))]
internal sealed partial class IdempotencyJson : JsonSerializerContext
{
    public static async Task<T?> ReadAsync<T>(Transaction tx, string key)
        where T : class
    {
        tx.Use(key);
        var stored = await tx.ReadAsync(key).ConfigureAwait(false);
        return stored is { } json ? (T?)JsonSerializer.Deserialize(json.Span, typeof(T), Default) : null;
    }

    public static void Write<T>(Transaction tx, string key, T value, TimeSpan timeToLive)
        => tx.Write(key, JsonSerializer.SerializeToUtf8Bytes(value, typeof(T), Default), timeToLive);
}
