using System.Collections.Concurrent;
using System.Text;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>
/// Keeps two services from taking one name by accident: a service is refused if only other services, with other classes, have used it.
/// Safe for concurrent use.
/// </summary>
/// <remarks>For each name, Redis lists the services and classes that have used it, one pair on each line.</remarks>
/// <param name="store">The store.</param>
/// <param name="shared">The names that this service shares on purpose.</param>
internal sealed class NameOwners(RedisStore store, IReadOnlySet<string> shared)
{
    // The commit that uses the name waits for the replicas.
    private static readonly RedisTransactionOptions s_options = new() { EvenIfFull = true, Durability = Durability.Memory };

    // The result of each claim is true if it was granted.
    private readonly ConcurrentDictionary<NameUse, Task<bool>> _claims = new();
    private readonly ConcurrentDictionary<NameUse, Finding> _refusals = new();
    private volatile bool _hasSeenOutage;

    /// <summary>Gets a finding for each name whose last claim was refused.</summary>
    public IEnumerable<Finding> Refusals => _refusals.Values;

    /// <summary>Lists a service as an owner of a name, unless that is done, or the name is shared.</summary>
    /// <exception cref="InvalidOperationException">The name belongs to other services.</exception>
    public async ValueTask ClaimAsync(NameUse use)
    {
        if (shared.Contains(use.Name))
        {
            return;
        }

        // The list is in the first partition. The commits of the others must neither fail nor keep waiting with its shard.
        var mayProceedInOutage = use.Layout.Tags.Count > 1;
        var claim = BeginClaim(use);
        if (mayProceedInOutage && _hasSeenOutage && !claim.IsCompleted && !_refusals.ContainsKey(use))
        {
            return;
        }

        try
        {
            await claim.ConfigureAwait(false);
        }
        catch (Exception e) when (mayProceedInOutage && RedisFailure.IsOutage(e))
        {
            _hasSeenOutage = true;
        }

        if (_refusals.TryGetValue(use, out var refusal))
        {
            throw new InvalidOperationException(refusal.Text);
        }
    }

    private static List<NameOwner> Parse(StoredValue stored)
    {
        var lines = stored.Value is { } text ? Encoding.UTF8.GetString(text.Span).Split('\n') : [];
        return [.. lines.Select(line => line.Split('\t')).Select(parts => new NameOwner(parts[0], parts[^1]))];
    }

    /// <returns>The first owner if the name belongs to others; otherwise, null.</returns>
    private static async Task<NameOwner?> AddOwnerAsync(Transaction tx, NameUse use)
    {
        var key = use.ListKey;
        var owners = Parse(await tx.ReadStoredAsync(key).ConfigureAwait(false));
        if (owners.Contains(use.Owner))
        {
            return null;
        }

        if (owners.Count > 0 && !owners.Exists(use.Owner.HasServiceOrClassOf))
        {
            return owners[0];
        }

        var lines = owners.Append(use.Owner).Select(owner => $"{owner.Service}\t{owner.Class}");
        tx.Write(key, Encoding.UTF8.GetBytes(string.Join('\n', lines)));
        return null;
    }

    private Task<bool> BeginClaim(NameUse use)
    {
        // A refused claim is repeated, because a new release of the owner may have listed this class since.
        if (_claims.TryGetValue(use, out var claim) && claim is { IsCompleted: false } or { IsCompletedSuccessfully: true, Result: true })
        {
            return claim;
        }

        claim = Background.Start(() => TryClaimAsync(use).AsReadAsync()).Observed();
        _claims[use] = claim;
        return claim;
    }

    private async Task<bool> TryClaimAsync(NameUse use)
    {
        // Earlier versions have listed only the owners of keyed timers. Any service may have used their other names.
        await store.Storage.EnsureAsync(use.Layout, store: false).ConfigureAwait(false);
        if (use.Layout.IsOfEarlierVersion && use.Kind != NameKind.KeyedTimer)
        {
            return true;
        }

        var other = await store.RunSystemAsync(tx => AddOwnerAsync(tx, use), s_options, default).ConfigureAwait(false);
        if (other is null)
        {
            _refusals.TryRemove(use, out _);
            return true;
        }

        _refusals[use] = new Finding(FindingSeverity.Warning, "Refused name", $"name:{use.Kind}:{use.Name}", use.DescribeRefusal(other));
        return false;
    }
}
