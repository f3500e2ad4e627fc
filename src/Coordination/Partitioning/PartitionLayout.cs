using System.Globalization;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// The partitions of one stream or record type. Redis stores them too, because a process with other partitions would silently read and
/// write other keys. Safe for concurrent use.
/// </summary>
/// <param name="name">The name of the stream or record type.</param>
/// <param name="partitions">The partitions; null for the default partition.</param>
internal sealed class PartitionLayout(string name, Partitions? partitions)
{
    // A failover or a restore can lose the stored value, so it is checked again after this time.
    private const long RecheckMilliseconds = 60_000;

    private static readonly RedisScript s_store = RedisScript.Load<PartitionLayout>("store-partitions", repeatable: true);

    private readonly string _text = partitions is null ? "the default partition" : $"{partitions.Count} partitions '{partitions.Name}'";
    private long _validUntil;

    /// <summary>Gets the hash tags of the partitions, ordered by number.</summary>
    public IReadOnlyList<string> Tags { get; }
        = partitions is null ? [HashTag.Default] : [.. Enumerable.Range(0, partitions.Count).Select(partitions.TagOf)];

    public string Name => name;

    /// <summary>Gets the description that is stored.</summary>
    public string Text => _text;

    public Partitions? Partitions => partitions;

    /// <summary>Returns the partitions that a stored <see cref="Text"/> describes; null for the default partition.</summary>
    public static Partitions? Parse(string text)
        => text.Split(" partitions '", 2) is [var count, var quoted]
            ? new(quoted[..^1], int.Parse(count, CultureInfo.InvariantCulture)) : null;

    public int NumberOf(string key) => partitions?.NumberOf(key) ?? 0;

    /// <summary>Compares the partitions with those in Redis.</summary>
    /// <param name="deployment">The deployment.</param>
    /// <param name="store">true to store the partitions if Redis has none yet.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="PartitionException">Redis has other partitions.</exception>
    /// <exception cref="RedisUnavailableException">No primary replied in time.</exception>
    public ValueTask EnsureAsync(RedisDeployment deployment, bool store, CancellationToken cancellationToken)
        => Environment.TickCount64 < Volatile.Read(ref _validUntil) ? default : new(CompareAsync(deployment, store, cancellationToken));

    /// <exception cref="PartitionException">The stored text describes other partitions.</exception>
    public void ThrowIfOther(string? stored)
    {
        if (stored is not null && stored != _text)
        {
            throw new PartitionException($"'{name}' has {stored} in Redis, but this process uses {_text}. Configure the same partitions "
                + "in every service. To change them, use a new name.");
        }
    }

    private async Task CompareAsync(RedisDeployment deployment, bool store, CancellationToken cancellationToken)
    {
        RedisKey key = $"{name}:partitions";
        // A standby region rejects scripts, but must still serve reads.
        var stored = store
            ? (string?)await deployment.EvaluateAsync(s_store, [key], [_text], cancellationToken).AsReadAsync().ConfigureAwait(false)
            : (string?)await deployment.RunAsync(
                key, database => database.StringGetAsync(key, CommandFlags.DemandMaster), repeatable: true, cancellationToken)
                .AsReadAsync().ConfigureAwait(false);
        ThrowIfOther(stored);
        if (stored is not null)
        {
            Volatile.Write(ref _validUntil, Environment.TickCount64 + RecheckMilliseconds);
        }
    }
}
