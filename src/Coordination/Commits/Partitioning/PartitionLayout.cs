using System.Globalization;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>
/// The partitions of one stream or record type. Redis stores them too, because a process with other partitions would
/// silently read and write other keys. Safe for concurrent use.
/// </summary>
/// <param name="name">The name of the stream or record type.</param>
/// <param name="partitions">The partitions; null for the default partition.</param>
/// <param name="type">The class whose name is stored with the partitions; null if there is none.</param>
/// <param name="isNamed">true if the application has chosen the name, so that other classes may share it.</param>
/// <param name="changes">The indexes, removed indexes and version that this instance declares for a record type.</param>
internal sealed class PartitionLayout(
    string name,
    Partitions? partitions,
    Type? type = null,
    bool isNamed = false,
    string changes = "")
{
    // A failover or a restore can lose the stored value, so it is checked again after this time.
    private const long RecheckMilliseconds = 60_000;

    private static readonly RedisScript s_storeScript
        = RedisScript.Load<PartitionLayout>("store-partitions", repeatable: true);

    private long _validUntil;
    private volatile string? _storedChanges;

    /// <summary>Gets the hash tags of the partitions, ordered by number.</summary>
    public IReadOnlyList<string> Tags { get; }
        = partitions is null ? [HashTag.Default] : [.. Enumerable.Range(0, partitions.Count).Select(partitions.TagOf)];

    public string Name => name;

    public string Description { get; init; }
        = partitions is null ? "the default partition" : $"{partitions.Count} partitions '{partitions.Name}'";

    /// <summary>Gets the advice in the error about other partitions.</summary>
    public string Remedy { get; init; }
        = "Configure the same partitions in every service. To change them, use a new name.";

    /// <summary>Gets the description that is stored.</summary>
    public string Text => type is null ? Description : $"{Description}\t{type}\t{changes}".TrimEnd('\t');

    /// <summary>
    /// Gets the changes declared by the first instance that wrote the type. Call <see cref="EnsureAsync"/> first.
    /// </summary>
    public string FirstChanges => _storedChanges ?? changes;

    public Partitions? Partitions => partitions;

    /// <summary>
    /// Returns the partitions that a stored <see cref="Text"/> describes; null for the default partition.
    /// </summary>
    public static Partitions? Parse(string text)
    {
        if (text.Split(" partitions '", 2) is not [var count, var quotedName])
        {
            return null;
        }

        return new Partitions(quotedName[..^1], int.Parse(count, CultureInfo.InvariantCulture));
    }

    public int NumberOf(string key) => partitions?.NumberOf(key) ?? 0;

    /// <summary>Compares the partitions with those in Redis.</summary>
    /// <param name="deployment">The deployment.</param>
    /// <param name="store">true to store the partitions if Redis has none yet.</param>
    /// <param name="cancellationToken">The token to monitor for cancellation requests.</param>
    /// <exception cref="PartitionException">Redis has other partitions.</exception>
    /// <exception cref="RedisUnavailableException">No primary replied in time.</exception>
    public ValueTask EnsureAsync(RedisDeployment deployment, bool store, CancellationToken cancellationToken)
    {
        if (Environment.TickCount64 < Volatile.Read(ref _validUntil))
        {
            return ValueTask.CompletedTask;
        }

        return new ValueTask(CompareAsync(deployment, store, cancellationToken));
    }

    /// <summary>Checks the text in Redis, and notes its <see cref="FirstChanges"/>.</summary>
    /// <exception cref="PartitionException">The stored text describes other partitions.</exception>
    /// <exception cref="InvalidOperationException">The stored text names another class.</exception>
    public void ThrowIfOther(string? stored)
    {
        if (stored is null)
        {
            return;
        }

        var parts = stored.Split('\t');
        if (type is not null && !isNamed && parts is [_, var owner, ..] && owner != type.ToString())
        {
            throw new InvalidOperationException(
                $"'{name}' belongs to the class {owner} in Redis, but this process uses it for {type}. "
                + "Configure a Name: another one for separate data, "
                + "or the same one if the class has moved or shares the data.");
        }

        if (parts[0] != Description)
        {
            throw new PartitionException(
                $"'{name}' has {parts[0]} in Redis, but this process uses {Description}. {Remedy}");
        }

        _storedChanges = parts.ElementAtOrDefault(2) ?? "";
    }

    private async Task CompareAsync(RedisDeployment deployment, bool store, CancellationToken cancellationToken)
    {
        RedisKey key = $"{name}:partitions";
        string? stored;
        if (store)
        {
            var write = deployment.EvaluateAsync(s_storeScript, [key], [Text], cancellationToken);
            stored = (string?)await write.AsReadAsync().ConfigureAwait(false);
        }
        else
        {
            // A standby region rejects scripts, but must still serve reads.
            var read = deployment.RunAsync(
                key,
                database => database.StringGetAsync(key, CommandFlags.DemandMaster),
                repeatable: true,
                cancellationToken);
            stored = await read.AsReadAsync().ConfigureAwait(false);
        }

        ThrowIfOther(stored);
        if (stored is not null)
        {
            Volatile.Write(ref _validUntil, Environment.TickCount64 + RecheckMilliseconds);
        }
    }
}
