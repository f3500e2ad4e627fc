using System.Buffers.Binary;
using System.Collections.Concurrent;
using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Common;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>Derives the id of a request from its key and its content. Safe for concurrent use.</summary>
/// <remarks>
/// The id is an HMAC, so it stays the same even if a failover loses the claim on the key. An application's first request
/// stores the secret in Redis, which replicates it to all regions.
/// </remarks>
internal sealed class RequestIds(RedisStore store, TimeProvider clock)
{
    // A restore can lose or replace the secret. All instances must then agree on one again.
    private static readonly TimeSpan s_checkInterval = TimeSpan.FromMinutes(1);

    private readonly ConcurrentDictionary<string, Secret> _secrets = [];

    /// <summary>Returns the first id, counting up from 16 given bytes, that belongs to a partition.</summary>
    public static string InPartition(byte[] start, string partition, IdempotencyOptions options)
    {
        for (var number = BinaryPrimitives.ReadUInt128BigEndian(start); ; number++)
        {
            var id = number.ToString("x32", CultureInfo.InvariantCulture);
            if (options.PartitionOf(id) == partition)
            {
                return id;
            }
        }
    }

    public async ValueTask<byte[]> SignAsync(string application, string text, CancellationToken cancellationToken)
    {
        if (!_secrets.TryGetValue(application, out var secret))
        {
            var proposal = RandomNumberGenerator.GetBytes(HMACSHA256.HashSizeInBytes);
            secret = await GetOrAddAsync(application, proposal, cancellationToken).ConfigureAwait(false);
        }

        var isDue = clock.GetElapsedTime(secret.CheckedAt) > s_checkInterval;
        if (isDue && _secrets.TryUpdate(application, secret with { CheckedAt = clock.GetTimestamp() }, secret))
        {
            _ = Background.Start(() => GetOrAddAsync(application, secret.Bytes, CancellationToken.None)).Observed();
        }

        return HMACSHA256.HashData(secret.Bytes, Encoding.UTF8.GetBytes(text));
    }

    private async Task<Secret> GetOrAddAsync(string application, byte[] proposal, CancellationToken cancellationToken)
    {
        var key = StoredRequest.PrefixOf(application, HashTag.Default) + ":secret";
        var bytes = await store.RunSystemAsync(RunAsync, options: null, cancellationToken).ConfigureAwait(false);
        var secret = new Secret(bytes, clock.GetTimestamp());
        _secrets[application] = secret;
        return secret;

        async Task<byte[]> RunAsync(Transaction tx)
        {
            if (await tx.ReadAsync(key).ConfigureAwait(false) is { } stored)
            {
                return stored.ToArray();
            }

            tx.Write(key, proposal, timeToLive: null);
            return proposal;
        }
    }

    private sealed record Secret(byte[] Bytes, long CheckedAt);
}
