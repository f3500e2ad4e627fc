namespace AspireRedis.Coordination;

/// <summary>
/// Keeps two services from taking one name by accident: a transaction is refused if only other services, with other classes, have used
/// one of its names.
/// </summary>
/// <remarks>
/// The list of owners in a name's first partition decides. Each other partition gets a copy with its first commit. Every commit checks
/// the list in its own partition, so a failover or a restore cannot keep a write and lose its claim.
/// </remarks>
internal sealed class TransactionNames(Transaction tx)
{
    // No list has this version, so the commit has a conflict.
    private const string OutdatedVersion = "outdated";

    // The names that this commit uses outside their first partition, and that the first partition does not list for it yet.
    private List<NameUse>? _unlisted;

    private NameOwners Owners => tx.Store.Owners;

    private List<NameClaim> Claims => tx.Commit.Claims;

    /// <summary>Adds a claim for each name to the commit. Writes nothing.</summary>
    /// <exception cref="InvalidOperationException">A name belongs to other services.</exception>
    public async ValueTask AddClaimsAsync()
    {
        foreach (var use in tx.Commit.Names)
        {
            if (Owners.IsShared(use))
            {
                continue;
            }

            var key = Owners.KeyOf(use, tx.Commit.Partition);
            if (Owners.FindGrant(use, key) is not { } grant)
            {
                await DecideAsync(use, key).ConfigureAwait(false);
                continue;
            }

            AddClaim(key, grant, grant);
            if (key != Owners.KeyOf(use))
            {
                Owners.RepairIfDue(use);
            }
        }
    }

    /// <summary>Claims the names that are new in their first partition. Call this last, when nothing else can refuse the run.</summary>
    /// <exception cref="InvalidOperationException">Another service has claimed a name in the meantime.</exception>
    public async ValueTask ClaimInFirstPartitionAsync()
    {
        if (_unlisted is null || Claims.Count == 0)
        {
            return;
        }

        if (!await PassesChecksAsync().ConfigureAwait(false))
        {
            // The commit must not succeed after all, because its copies would have no original.
            Claims[0] = new NameClaim(Claims[0].Key, OutdatedVersion, Claims[0].Owners);
            return;
        }

        try
        {
            await Owners.ClaimInFirstPartitionAsync(_unlisted, tx.Commit.Durability).ConfigureAwait(false);
        }
        catch (NotDurableException)
        {
            // The primary has the claims. The commit waits for its own replicas.
        }
        catch (Exception e) when (RedisFailure.IsOutage(e) && !tx.Store.Storage.AreInOneShard(Owners.KeyOf(_unlisted[0]), Claims[0].Key))
        {
            var keys = _unlisted.ConvertAll(use => Owners.KeyOf(use, tx.Commit.Partition));
            Claims.RemoveAll(claim => keys.Contains(claim.Key));
        }
    }

    private async Task DecideAsync(NameUse use, string key)
    {
        // Earlier versions have listed only the owners of keyed timers. Any service may have used their other names.
        await tx.Store.Storage.EnsureAsync(use.Layout, store: false).ConfigureAwait(false);
        if (use.Layout.IsOfEarlierVersion && use.Kind != NameKind.KeyedTimer)
        {
            return;
        }

        var local = await Owners.ReadAsync(key).ConfigureAwait(false);
        if (key == Owners.KeyOf(use) || local.Contains(use.Owner))
        {
            Owners.Decide(use, local.FindRival(use.Owner));
            AddClaim(key, local, local.With(use.Owner));
            return;
        }

        await DecideWithFirstPartitionAsync(use, key, local).ConfigureAwait(false);
    }

    private async Task DecideWithFirstPartitionAsync(NameUse use, string key, OwnerList copy)
    {
        var rivalInCopy = copy.FindRival(use.Owner);
        var first = await Owners.AskFirstPartitionAsync(use, tx.Commit.Partition).ConfigureAwait(false);
        if (first is null)
        {
            // One shard must not fail with another. So the commit proceeds without a claim, unless a rival is known.
            Owners.ThrowIfRefused(use);
            Owners.Decide(use, rivalInCopy);
            return;
        }

        // If the first partition has lost an owner, the copy still protects that owner's data.
        var lostRival = copy.HasOwnerUnknownTo(first) ? rivalInCopy : null;
        Owners.Decide(use, first.FindRival(use.Owner) ?? lostRival);
        AddClaim(key, copy, copy.With(first).With(use.Owner));
        if (!first.Contains(use.Owner))
        {
            _unlisted ??= [];
            _unlisted.Add(use);
        }
    }

    private void AddClaim(string key, OwnerList stored, OwnerList wanted)
    {
        // One commit can use a name with two classes.
        for (var i = 0; i < Claims.Count; i++)
        {
            if (Claims[i].Key == key)
            {
                Claims[i] = new NameClaim(key, Claims[i].Version, Claims[i].Owners.With(wanted));
                return;
            }
        }

        Claims.Add(new NameClaim(key, stored.Version, wanted));
    }

    /// <summary>Returns true if the reads of the run are current, and its leases are held.</summary>
    private async Task<bool> PassesChecksAsync()
    {
        var commit = tx.Commit;
        var trial = new Commit
        {
            Partition = commit.Partition,
            Kind = CommitKind.System,
            Durability = Durability.Memory,
            EarlierRuns = commit.EarlierRuns + 1,
            HasAssumedReads = commit.Reads.Count > 0,
        };
        trial.Leases.AddRange(commit.Leases);
        foreach (var (address, version) in commit.Reads)
        {
            trial.Reads[address] = version;
        }

        var outcome = await tx.Store.Storage.CommitAsync(trial).AsReadAsync().ConfigureAwait(false);
        return outcome.IsApplied;
    }
}
