using System.Security.Cryptography;
using System.Text;
using AspireRedis.Coordination;

namespace AspireRedis.Contracts;

/// <summary>The secret of a service's <see cref="Pseudonyms"/>. Give this record a name that only that service may read.</summary>
public sealed record PseudonymKey(byte[] Bytes);

/// <summary>
/// Replaces personal data in the names of Redis keys, which other services can list. With a plain hash, they could guess an address.
/// Safe for concurrent use.
/// </summary>
public sealed class Pseudonyms(IRedisStore store, TimeProvider clock)
{
    private const string Id = "current";

    // A restore can lose or replace the key. All instances must then agree on one again.
    private static readonly TimeSpan s_reloadInterval = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan s_reloadTimeout = TimeSpan.FromSeconds(1);

    private PseudonymKey _key = new(RandomNumberGenerator.GetBytes(32));
    private long _reloadedAt = clock.GetTimestamp();
    private bool _isLoaded;

    /// <summary>Returns a keyed hash with 24 hexadecimal digits, which is the same in all instances of this service.</summary>
    public async Task<string> OfAsync(string text, CancellationToken cancellationToken)
    {
        if (!_isLoaded)
        {
            await LoadKeyAsync(cancellationToken);
        }
        else if (clock.GetElapsedTime(_reloadedAt) > s_reloadInterval)
        {
            await TryReloadKeyAsync(cancellationToken);
        }
        return OfWithoutWaiting(text);
    }

    /// <summary>Returns the hash without calling Redis. Until the shared key is loaded, only this instance returns that hash.</summary>
    public string OfWithoutWaiting(string text)
    {
        var hash = HMACSHA256.HashData(_key.Bytes, Encoding.UTF8.GetBytes(text));
        return Convert.ToHexStringLower(hash, 0, 12);
    }

    /// <summary>Loads the key that all instances share. If Redis has none, stores the key of this instance.</summary>
    public async Task LoadKeyAsync(CancellationToken cancellationToken)
    {
        _key = await store.TransactAsync(GetOrAddKeyAsync, new() { IsRepeatable = true }, cancellationToken);
        _isLoaded = true;
    }

    /// <summary>Keeps the current key if Redis does not answer quickly, because the caller may need only other shards.</summary>
    private async Task TryReloadKeyAsync(CancellationToken cancellationToken)
    {
        _reloadedAt = clock.GetTimestamp();
        using var timeout = new CancellationTokenSource(s_reloadTimeout, clock);
        using var loading = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, timeout.Token);
        await LoadKeyAsync(loading.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private async Task<PseudonymKey> GetOrAddKeyAsync(IRedisTransaction tx)
    {
        if (await tx.GetAsync<PseudonymKey>(Id) is { } stored)
        {
            return stored;
        }
        var own = _key;
        tx.Set(Id, own);
        return own;
    }
}
