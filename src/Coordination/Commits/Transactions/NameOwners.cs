using System.Collections.Concurrent;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>
/// Reads and remembers the owners of names for all transactions of an instance; see <see cref="TransactionNames"/>.
/// Safe for concurrent use.
/// </summary>
/// <remarks>A remembered list may be outdated. That is safe, because each commit checks its version.</remarks>
/// <param name="store">The store.</param>
/// <param name="shared">The names that this service shares on purpose.</param>
internal sealed class NameOwners(RedisStore store, IReadOnlySet<string> shared)
{
    private static readonly TimeSpan s_repairInterval = TimeSpan.FromMinutes(1);

    // A healthy shard answers in this time. A frozen one must not stall an owner's commits in the other shards.
    private static readonly TimeSpan s_confirmationTimeout = TimeSpan.FromMilliseconds(250);

    private readonly ConcurrentDictionary<NameUse, UsedName> _names = new();
    private readonly ConcurrentDictionary<string, OwnerList> _lists = new();
    private readonly ConcurrentDictionary<NameUse, Finding> _refusals = new();

    /// <summary>Gets a finding for each name whose last claim was refused.</summary>
    public IEnumerable<Finding> Refusals => _refusals.Values;

    public bool IsShared(NameUse use) => shared.Contains(use.Name);

    /// <summary>Returns the key of the list that decides.</summary>
    public string KeyOf(NameUse use) => NameOf(use).Key;

    /// <summary>Returns the key of the list, or of its copy, in a partition.</summary>
    public string KeyOf(NameUse use, string partition)
    {
        var name = NameOf(use);
        return name.Copies.GetOrAdd(partition, static (tag, used) => NameUse.KeyOfCopy(used.Key, used.Use.Layout, tag), name);
    }

    /// <summary>Returns the remembered list at a key if it contains the owner, and the name is not refused; otherwise, null.</summary>
    public OwnerList? FindGrant(NameUse use, string key)
    {
        if (!_lists.TryGetValue(key, out var list) || !list.Contains(use.Owner))
        {
            return null;
        }

        return _refusals.ContainsKey(use) ? null : list;
    }

    public async Task<OwnerList> ReadAsync(string key)
    {
        var list = OwnerList.Parse(await store.Storage.ReadAsync(key, CancellationToken.None).ConfigureAwait(false));
        _lists[key] = list;
        return list;
    }

    /// <summary>Reads the list that decides, for a commit in another partition.</summary>
    /// <returns>The list; null if it is in another shard that is unavailable, and this instance has not seen the owner in it.</returns>
    public async Task<OwnerList?> AskFirstPartitionAsync(NameUse use, string partition)
    {
        var key = KeyOf(use);
        if (store.Storage.AreInOneShard(key, partition))
        {
            return await ReadAsync(key).ConfigureAwait(false);
        }

        var grant = FindGrant(use, key);
        if (store.Storage.IsDisconnected(key))
        {
            return grant;
        }

        try
        {
            var timeout = grant is null ? Timeout.InfiniteTimeSpan : s_confirmationTimeout;
            return await ReadAsync(key).Observed().WaitAsync(timeout).ConfigureAwait(false);
        }
        catch (Exception e) when (e is TimeoutException || RedisFailure.IsOutage(e))
        {
            return grant;
        }
    }

    /// <summary>Claims names in their first partition, with a commit that changes nothing else. Claims all of them, or none.</summary>
    /// <exception cref="InvalidOperationException">A name belongs to other services.</exception>
    public Task ClaimInFirstPartitionAsync(List<NameUse> uses, Durability? durability)
    {
        var options = new RedisTransactionOptions { EvenIfFull = true, Durability = durability };
        return Background.Start(() => store.RunSystemAsync(UseNamesAsync, options, CancellationToken.None).AsReadAsync());

        Task<bool> UseNamesAsync(Transaction tx)
        {
            foreach (var use in uses)
            {
                tx.Use(KeyOf(use));
                tx.UseName(use);
            }

            return Task.FromResult(true);
        }
    }

    /// <summary>Restores a claim that the first partition has lost, while the owner commits only in partitions with a copy.</summary>
    public void RepairIfDue(NameUse use)
    {
        var name = NameOf(use);
        if (store.Clock.GetElapsedTime(name.RepairedAt) < s_repairInterval)
        {
            return;
        }

        name.RepairedAt = store.Clock.GetTimestamp();
        _ = Background.Start(RepairAsync).Observed();

        async Task<OwnerList> RepairAsync()
        {
            var list = await ReadAsync(name.Key).ConfigureAwait(false);
            if (!list.Contains(use.Owner))
            {
                await ClaimInFirstPartitionAsync([use], durability: null).ConfigureAwait(false);
            }

            return list;
        }
    }

    /// <summary>Remembers the lists that a commit has stored, and forgets those that have changed.</summary>
    public void NoteOutcome(Commit commit, CommitOutcome outcome)
    {
        foreach (var claim in commit.Claims)
        {
            if (outcome.IsApplied && claim.Write is not null)
            {
                _lists[claim.Key] = claim.Owners;
            }
            else if (outcome is CommitOutcome.Conflict conflict && conflict.Places.Contains(claim.Key))
            {
                _lists.TryRemove(claim.Key, out _);
            }
        }
    }

    /// <summary>Begins the refusal of a name if there is a rival, and ends it otherwise.</summary>
    /// <exception cref="InvalidOperationException">There is a rival.</exception>
    public void Decide(NameUse use, NameOwner? rival)
    {
        if (rival is null)
        {
            _refusals.TryRemove(use, out _);
            return;
        }

        var text = use.DescribeRefusal(rival);
        _refusals[use] = new Finding(FindingSeverity.Warning, "Refused name", $"name:{use.Kind}:{use.Name}", text);
        throw new InvalidOperationException(text);
    }

    /// <exception cref="InvalidOperationException">The last claim of the name was refused.</exception>
    public void ThrowIfRefused(NameUse use)
    {
        if (_refusals.TryGetValue(use, out var refusal))
        {
            throw new InvalidOperationException(refusal.Text);
        }
    }

    private UsedName NameOf(NameUse use)
        => _names.GetOrAdd(use, static (added, clock) => new UsedName(added) { RepairedAt = clock.GetTimestamp() }, store.Clock);

    /// <summary>Keeps the keys of a name, so that no commit has to format them.</summary>
    private sealed class UsedName(NameUse use)
    {
        public NameUse Use { get; } = use;

        public string Key { get; } = use.ListKey;

        /// <summary>Gets the keys of the copies, by partition.</summary>
        public ConcurrentDictionary<string, string> Copies { get; } = new();

        public long RepairedAt { get; set; }
    }
}
