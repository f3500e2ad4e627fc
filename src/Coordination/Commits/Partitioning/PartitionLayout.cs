using AspireRedis.Coordination.Common;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// The partitions of one stream or record type. Redis stores them too, because an instance with other partitions would
/// silently read and write other keys. Safe for concurrent use.
/// </summary>
/// <param name="name">The name of the stream or record type.</param>
/// <param name="partitions">The partitions; null for the default partition.</param>
internal sealed class PartitionLayout(string name, Partitions? partitions)
{
    // A failover or a restore can lose the stored value, so it is checked again after this time.
    private const long RecheckMilliseconds = 60_000;

    private static readonly RedisScript s_storeScript
        = RedisScript.Load<PartitionLayout>("store-partitions", repeatable: true);

    private long _nextCheck;
    private volatile bool _isStored;
    private volatile bool _isOfEarlierVersion;

    /// <summary>Gets the hash tags of the partitions, ordered by number.</summary>
    public IReadOnlyList<string> Tags { get; }
        = partitions is null ? [HashTag.Default] : [.. Enumerable.Range(0, partitions.Count).Select(partitions.TagOf)];

    public string Name => name;

    /// <summary>Gets the text, in <see cref="LayoutFormat"/>, that must be the same in all instances.</summary>
    public string StoredPlacement { get; init; } = LayoutFormat.PlacementOf(partitions);

    /// <summary>Gets the advice in the error about other partitions.</summary>
    public string Remedy { get; init; }
        = "Configure the same partitions in every service. To change them, use a new name.";

    /// <summary>Gets the text that this version stores.</summary>
    public string Text => IsOfStream ? StoredPlacement + LayoutFormat.ListsPublishers : StoredPlacement;

    /// <summary>Gets a value indicating whether the last comparison has found the text of a version before 0.4.0.</summary>
    public bool IsOfEarlierVersion => _isOfEarlierVersion;

    public Partitions? Partitions => partitions;

    /// <summary>Gets a value indicating whether this is a stream whose key has no hash tag.</summary>
    public bool UsesNameAsKey { get; private init; }

    /// <summary>Gets or sets a value indicating whether no instance can have other partitions, so that no check is needed.</summary>
    public bool IsFixed { get; set; }

    private bool IsOfStream { get; init; }

    private string Key => $"{name}:partitions";

    public static PartitionLayout OfStream(string name, Partitions? partitions, bool usesNameAsKey)
    {
        if (!usesNameAsKey)
        {
            return new PartitionLayout(name, partitions) { IsOfStream = true };
        }

        return new PartitionLayout(name, partitions: null)
        {
            IsOfStream = true,
            UsesNameAsKey = true,
            StoredPlacement = LayoutFormat.NameAsKey,
        };
    }

    public int NumberOf(string key) => partitions?.NumberOf(key) ?? 0;

    /// <exception cref="ArgumentOutOfRangeException">There is no partition with this number.</exception>
    public string TagAt(int partition)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(partition);
        ArgumentOutOfRangeException.ThrowIfGreaterThanOrEqual(partition, Tags.Count);
        return Tags[partition];
    }

    /// <summary>Compares the partitions with those in Redis.</summary>
    /// <param name="deployment">The deployment.</param>
    /// <param name="store">true to store the partitions if Redis has none yet.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="PartitionException">Redis has other partitions.</exception>
    /// <exception cref="RedisUnavailableException">No primary replied in time.</exception>
    public ValueTask EnsureAsync(RedisDeployment deployment, bool store, CancellationToken cancellationToken)
    {
        if (IsFixed)
        {
            return ValueTask.CompletedTask;
        }

        if (!_isStored)
        {
            return new ValueTask(CompareAsync(deployment, store, cancellationToken));
        }

        if (Environment.TickCount64 >= Volatile.Read(ref _nextCheck))
        {
            // The caller must not wait, because the key may be on another shard, which may be unavailable.
            _ = Background.Start(() => RecheckAsync(deployment, store));
        }

        return ValueTask.CompletedTask;
    }

    /// <summary>Compares a <see cref="Text"/> from Redis with that of this instance.</summary>
    /// <exception cref="PartitionException">The stored text describes other partitions.</exception>
    public void ThrowIfOther(string? stored)
    {
        if (stored is null)
        {
            return;
        }

        _isOfEarlierVersion = stored != Text;
        var placement = LayoutFormat.PlacementIn(stored);
        if (placement != StoredPlacement)
        {
            throw new PartitionException(
                $"'{name}' has {LayoutWording.OfPlacement(placement)} in Redis, "
                + $"but this process uses {LayoutWording.OfPlacement(StoredPlacement)}. {Remedy}");
        }
    }

    /// <summary>Returns the <see cref="Text"/> in Redis; null if there is none, and <paramref name="store"/> is false.</summary>
    public async Task<string?> ReadAsync(RedisDeployment deployment, bool store, CancellationToken cancellationToken)
    {
        if (store)
        {
            return (string?)await deployment.EvaluateAsync(s_storeScript, [Key], [Text], cancellationToken).ConfigureAwait(false);
        }

        // A standby region rejects scripts, but must still serve reads.
        return await deployment.RunAsync(
            Key,
            database => database.StringGetAsync(Key, CommandFlags.DemandMaster),
            repeatable: true,
            cancellationToken).ConfigureAwait(false);
    }

    private async Task RecheckAsync(RedisDeployment deployment, bool store)
    {
        try
        {
            await CompareAsync(deployment, store, CancellationToken.None).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            // After any failure other than an outage, the next caller repeats the comparison and gets the exception.
            _isStored &= RedisFailure.IsOutage(e);
        }
    }

    private async Task CompareAsync(RedisDeployment deployment, bool store, CancellationToken cancellationToken)
    {
        Volatile.Write(ref _nextCheck, Environment.TickCount64 + RecheckMilliseconds);
        var stored = await ReadAsync(deployment, store, cancellationToken).AsReadAsync().ConfigureAwait(false);
        ThrowIfOther(stored);
        _isStored = stored is not null;
    }
}
