using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using AspireRedis.Coordination;
using Microsoft.Extensions.Options;
using StackExchange.Redis;

namespace AspireRedis.Orders.Placing;

/// <summary>An order ID, and the idempotency key that it belongs to.</summary>
/// <param name="Key">The Redis key, or null for a request without an idempotency key.</param>
/// <param name="OrderId">The order ID from the first request with this idempotency key.</param>
/// <param name="IsFirst">Whether this is the first request with this idempotency key.</param>
/// <param name="IsSameRequest">Whether this request has the same content as the first one.</param>
internal sealed record IdempotencyClaim(RedisKey? Key, string OrderId, bool IsFirst = true, bool IsSameRequest = true);

/// <summary>
/// Assigns an order ID to each <c>Idempotency-Key</c>, so that repeated requests refer to the same order. Every step of placing an order
/// can be repeated safely.
/// </summary>
internal sealed class IdempotencyKeys(RedisDeployment redis, DurableWriter writer, IOptions<OrderOptions> options)
{
    private static readonly RedisScript s_claim = RedisScript.Load<IdempotencyKeys>("claim-key", repeatable: true);

    // Longer than the maximum duration of a request. Only the keys of placed orders are kept for Orders:IdempotencyWindow. Otherwise,
    // anyone could fill Redis with keys of rejected orders.
    private static readonly TimeSpan s_unplacedWindow = TimeSpan.FromMinutes(2);

    // Ignores null values, so that adding an optional property does not change the hash of requests without it.
    private static readonly JsonSerializerOptions s_json = new() { DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull };

    /// <summary>Returns the order ID for a request.</summary>
    /// <param name="request">The request.</param>
    /// <param name="key">The value of the header, or null if there is none.</param>
    /// <param name="orderId">The order ID to use if this is the first request with the key.</param>
    /// <param name="waitForReplicas">
    /// true to wait until the replicas have stored the idempotency key. This is unnecessary if the caller stores an order afterwards,
    /// because that write also waits for the replicas.
    /// </param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    public async Task<IdempotencyClaim> ClaimAsync(
        PlaceOrderRequest request, string? key, string orderId, bool waitForReplicas, CancellationToken cancellationToken)
    {
        if (key is null)
        {
            return new IdempotencyClaim(null, orderId);
        }
        var hash = Hash(JsonSerializer.SerializeToUtf8Bytes(request, s_json));
        // Includes the user ID, so that customers cannot use each other's keys.
        RedisKey name = $"idempotency:{{{Hash(Encoding.UTF8.GetBytes($"{request.UserId.Length}:{request.UserId}:{key}"))}}}";
        // With a single primary, the claim becomes durable together with its order. In a cluster, the order may be on another primary.
        var reply = await writer.EvaluateAsync(s_claim, [name], [orderId, hash, (long)s_unplacedWindow.TotalMilliseconds],
            waitForReplicas || redis.IsCluster ? options.Value.Durability : Durability.Memory, cancellationToken);
        return new IdempotencyClaim(name, (string)reply[0]!, IsFirst: (int)reply[2] == 1, IsSameRequest: (string?)reply[1] == hash);
    }

    private static string Hash(byte[] bytes) => Convert.ToHexString(SHA256.HashData(bytes));
}
