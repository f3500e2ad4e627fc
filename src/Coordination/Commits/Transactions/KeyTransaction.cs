using System.Globalization;
using System.Text;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>Collects the reads and changes of Redis keys in a <see cref="Commit"/>, and keeps them in one partition.</summary>
/// <remarks>Safe for concurrent use.</remarks>
/// <param name="commit">The object that collects the reads and changes.</param>
/// <param name="cache">The source of the values.</param>
internal abstract class KeyTransaction(Commit commit, ReadCache cache)
{
    private static readonly AsyncLocal<KeyTransaction?> s_current = new();

    private volatile bool _isClosed;
    private bool _hasReturned;
    private string? _firstKey;
    private string _partitionRemedy
        = "Add their types to one Partition(...) and use the same partition key, or use two transactions.";

    /// <summary>Gets a value indicating whether the calling code is inside a transaction's function.</summary>
    public static bool IsInsideFunction => s_current.Value is { _isClosed: false };

    public Lock Lock { get; } = new();

    public Commit Commit => commit;

    public ReadCache Cache => cache;

    /// <summary>Calls the transaction's function. When it has returned, its unfinished tasks can no longer use the transaction.</summary>
    public async ValueTask<T> CallAsync<TTransaction, T>(Func<TTransaction, Task<T>> function, TTransaction transaction)
    {
        s_current.Value = this;
        try
        {
            return await function(transaction).ConfigureAwait(false);
        }
        finally
        {
            lock (Lock)
            {
                _hasReturned = true;
            }
        }
    }

    /// <summary>Rejects all further calls. Tasks that are still running then count as outside the function.</summary>
    public void Close()
    {
        lock (Lock)
        {
            _isClosed = true;
        }
    }

    /// <summary>Binds the transaction to the partition of a key.</summary>
    /// <param name="key">The key; null for an operation that fits every partition.</param>
    /// <param name="remedy">The error text for a later operation in another partition.</param>
    /// <exception cref="PartitionException">The transaction has already used another partition.</exception>
    public void Use(string? key, string? remedy = null)
    {
        lock (Lock)
        {
            if (_isClosed || (_hasReturned && s_current.Value == this))
            {
                throw new InvalidOperationException(
                    "The transaction has ended. Use it only inside its function, and await every read and append there.");
            }

            if (key is null)
            {
                return;
            }

            _partitionRemedy = remedy ?? _partitionRemedy;
            if (_firstKey is null)
            {
                _firstKey = key;
                commit.Partition = HashTag.Of(key);
            }
            else if (!HashTag.Has(key, commit.Partition))
            {
                throw new PartitionException(
                    $"A transaction must stay in one partition, but it uses '{_firstKey}' and '{key}'. {_partitionRemedy}");
            }
        }
    }

    /// <summary>Lets the first run use a value instead of reading it. If Redis has another one, the function runs again.</summary>
    public void Assume(Address address, StoredValue value)
    {
        if (commit.IsFirstRun && !cache.Contains(address))
        {
            commit.HasAssumedReads = true;
            cache.Set(address, value);
        }
    }

    /// <summary>Starts to read a key, to save a round trip later.</summary>
    public void Prefetch(Address address) => _ = cache.GetAsync(address).Observed();

    /// <summary>Returns the value of a key, including this transaction's own write; null if it does not exist.</summary>
    public async ValueTask<ReadOnlyMemory<byte>?> ReadAsync(Address address)
    {
        lock (Lock)
        {
            if (commit.Writes.TryGetValue(address, out var own))
            {
                return own.Stored.Value;
            }
        }

        var stored = await ReadStoredAsync(address).ConfigureAwait(false);
        return stored.Value;
    }

    /// <summary>Returns the value and the version that a key had before this transaction.</summary>
    public async ValueTask<StoredValue> ReadStoredAsync(Address address)
    {
        var stored = await cache.GetAsync(address).ConfigureAwait(false);
        lock (Lock)
        {
            Use(address.Key);
            if (!commit.Reads.ContainsKey(address))
            {
                commit.ReadBytes += stored.Value?.Length ?? 0;
            }

            commit.Reads[address] = stored.Version;
        }

        return stored;
    }

    /// <summary>Replaces a key, and returns its new value and version. A null value deletes it.</summary>
    public StoredValue Write(Address address, byte[]? value, TimeSpan? timeToLive = null, bool keepsTimeToLive = false)
    {
        var version = Random.Shared.NextInt64().ToString("x16", CultureInfo.InvariantCulture);
        var stored = value is null ? StoredValue.Missing : new(version, value);
        lock (Lock)
        {
            Use(address.Key);
            commit.Writes[address] = new Change.Write(address, stored, timeToLive, keepsTimeToLive);
        }

        return stored;
    }

    /// <summary>Sets the time to live of a key, without changing its version.</summary>
    public void Expire(string key, TimeSpan timeToLive) => Add(new Change.Expire(key, timeToLive));

    public void Index(string key, string member, double? score) => Add(new Change.Index(key, member, score));

    public void Add(Change change, PartitionLayout? layout = null)
    {
        lock (Lock)
        {
            // Every node of a cluster can send to any channel.
            Use(change is Change.Broadcast ? null : change.Key);
            commit.Changes.Add(change);
            if (layout is not null)
            {
                commit.Layouts.Add(layout);
            }
        }
    }

    /// <summary>
    /// Throws if a lease is lost, or if a later holder has run a transaction in this partition. Used for leases that
    /// the commit script cannot check.
    /// </summary>
    /// <remarks>
    /// A transaction that only reads also raises the fence. Otherwise, a delayed commit of the former holder could
    /// change the records after the new holder has read them.
    /// </remarks>
    /// <exception cref="LeaseLostException">The lease is lost.</exception>
    public async Task FenceAsync(ILease lease)
    {
        var family = ILeaseHandle.FamilyOf(lease);
        var key = string.Create(
            CultureInfo.InvariantCulture,
            $"{LeaseKeys.FencePrefixOf(lease.Resource)}:{family}:{lease.Permit}:{commit.Partition}");
        var stored = await ReadAsync(key).ConfigureAwait(false);
        var seen = stored is { } text ? long.Parse(text.Span, CultureInfo.InvariantCulture) : 0;
        if (seen > lease.FencingToken || !lease.IsHeld)
        {
            throw lease.ReportFenceRejection();
        }

        // Writing the same token again would make the concurrent transactions of one holder conflict.
        if (seen == lease.FencingToken)
        {
            return;
        }

        // The fence must not make a full Redis reject a transaction that only reads or deletes.
        commit.MayExceedMemory = commit.EvenIfFull;

        // Lease names can contain ids, so these keys must expire. No holder is paused for a month.
        var token = lease.FencingToken.ToString(CultureInfo.InvariantCulture);
        Write(key, Encoding.UTF8.GetBytes(token), TimeSpan.FromDays(30));
    }
}
