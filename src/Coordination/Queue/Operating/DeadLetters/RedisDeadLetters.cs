using System.Runtime.CompilerServices;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Reads and changes the stream <c>KEY:dead</c> of each partition.</summary>
internal sealed class RedisDeadLetters(RedisDeployment deployment, EventTypes events, IRedisCommands commands) : DeadLetterStore
{
    // The fields that dead-letter.lua adds. They come first, because the event's fields may have the same names.
    private const int OwnFields = 7;

    private static readonly RedisScript s_requeue = RedisScript.Load<RedisDeadLetters>("requeue");
    private static readonly RedisScript s_delete
        = RedisScript.FromText("delete-dead-letter", "return redis.call('XDEL', KEYS[1], ARGV[1])").EvenIfFull;

    public override async Task<DeadLetter?> FindAsync(string stream, string id, CancellationToken cancellationToken)
    {
        var found = await LoadAsync(stream, id, cancellationToken).ConfigureAwait(false);
        return found is null ? null : Read(found.Part, found.Entry);
    }

    protected override async Task<string?> MoveToStreamAsync(string stream, string id, CancellationToken cancellationToken)
    {
        if (await LocateAsync(stream, id, cancellationToken).ConfigureAwait(false) is not { } location)
        {
            return null;
        }

        return await RequeueAsync(location.Part, [location.EntryId], cancellationToken).ConfigureAwait(false);
    }

    public Task<string?> RequeueAsync(
        string stream,
        string id,
        IReadOnlyDictionary<string, string?> changes,
        CancellationToken cancellationToken)
        => RequeueAsync(stream, id, changes, evenIfCompensated: false, cancellationToken);

    /// <summary>Requeues a dead letter with changed fields. A null value removes its field.</summary>
    /// <returns>The id of the new stream entry, or null if the dead letter does not exist.</returns>
    /// <exception cref="InvalidOperationException">The dead letter is compensated, and the call does not confirm the requeue.</exception>
    public async Task<string?> RequeueAsync(
        string stream,
        string id,
        IReadOnlyDictionary<string, string?> changes,
        bool evenIfCompensated,
        CancellationToken cancellationToken)
    {
        if (await LoadAsync(stream, id, cancellationToken).ConfigureAwait(false) is not { } found)
        {
            return null;
        }

        if (!evenIfCompensated)
        {
            ThrowIfCompensated(Read(found.Part, found.Entry));
        }

        List<RedisValue> arguments = [found.Entry.Id];
        var fields = StreamFields.UnpackAny([.. found.Entry.Fields.Skip(OwnFields)]);

        // An operator can enter wrong values, so the consumer must check an edited entry like that of another program.
        var removed = changes.Count == 0 ? [] : changes.Keys.Append(StreamFields.OwnEntry).ToHashSet();
        foreach (var field in fields.Where(field => !removed.Contains(field.Name!)))
        {
            arguments.AddRange(field.Name, field.Value);
        }

        foreach (var change in changes.Where(change => change.Value is not null))
        {
            arguments.AddRange(change.Key, change.Value);
        }

        return await RequeueAsync(found.Part, [.. arguments], cancellationToken).ConfigureAwait(false);
    }

    public override async Task<bool> DeleteAsync(string stream, string id, CancellationToken cancellationToken)
    {
        if (await LocateAsync(stream, id, cancellationToken).ConfigureAwait(false) is not { } location)
        {
            return false;
        }

        // This waits for the replicas even if the dead letter is gone, because they may still lack an earlier deletion.
        return (bool)await commands.EvaluateAsync(s_delete, [KeyOf(location.Part)], [location.EntryId], options: null, cancellationToken)
            .ConfigureAwait(false);
    }

    /// <summary>Returns the entry id of the newest dead letter in each partition, for <see cref="DeadLetterFilter.Until"/>.</summary>
    public async Task<string[]> NewestAsync(string stream, CancellationToken cancellationToken)
    {
        var parts = await PartsOfAsync(stream, cancellationToken).ConfigureAwait(false);
        return await Task.WhenAll(parts.Select(part => NewestAsync(part, cancellationToken))).ConfigureAwait(false);
    }

    /// <summary>Returns null for an entry that the library did not write.</summary>
    public static DeadLetter? Read(StreamPart part, StreamEntryReply entry)
    {
        var fields = entry.Fields;
        if (fields.Length < OwnFields || fields[0].Name != "dead_group")
        {
            return null;
        }

        if (!fields[3].Value.TryParse(out long deliveries) || !fields[4].Value.TryParse(out long at))
        {
            return null;
        }

        if (at < 0 || at > DateTimeOffset.MaxValue.ToUnixTimeMilliseconds())
        {
            return null;
        }

        return new DeadLetter(
            IdOf(part, entry.Id),
            part.Stream,
            Group: fields[0].Value!,
            EntryId: fields[1].Value!,
            Reason: fields[2].Value!,
            deliveries,
            DateTimeOffset.FromUnixTimeMilliseconds(at),
            StreamFields.ToText(fields[OwnFields..]))
        {
            TraceId = NullIfEmpty(fields[5].Value),
            StackTrace = NullIfEmpty(fields[6].Value),
        };

        static string? NullIfEmpty(RedisValue value) => value.IsNullOrEmpty ? null : value.ToString();
    }

    private static RedisKey KeyOf(StreamPart part) => StreamKeys.DeadLettersOf(part.Key);

    private async Task<string?> RequeueAsync(
        StreamPart part,
        RedisValue[] arguments,
        CancellationToken cancellationToken)
    {
        RedisValue[] withChannel = [.. arguments, part.ChannelIn(deployment)];
        return (string?)await deployment.EvaluateAsync(s_requeue, [KeyOf(part), part.Key], withChannel, cancellationToken)
            .ConfigureAwait(false);
    }

    private async Task<StoredLetter?> LoadAsync(string stream, string id, CancellationToken cancellationToken)
    {
        if (await LocateAsync(stream, id, cancellationToken).ConfigureAwait(false) is not { } location)
        {
            return null;
        }

        var entries = await RangeAsync(location.Part, location.EntryId, location.EntryId, cancellationToken)
            .ConfigureAwait(false);
        return entries is [var entry] ? new StoredLetter(location.Part, entry) : null;
    }

    protected override Task<IReadOnlyList<StreamPart>> PartsOfAsync(string stream, CancellationToken cancellationToken)
        => events.PartsOfAsync(stream, deployment, cancellationToken);

    protected override async Task<string> NewestAsync(StreamPart part, CancellationToken cancellationToken)
    {
        var entries = await EventBrowser.RangeAsync(
            deployment, KeyOf(part), "+", "-", 1, isWhole: false, cancellationToken).ConfigureAwait(false);
        return entries is [var newest] ? newest.Id : "0-0";
    }

    protected override async Task<long> ReadClockAsync(StreamPart part, CancellationToken cancellationToken)
    {
        var now = await deployment.RunAsync(KeyOf(part), ServerClock.ReadAsync, repeatable: true, cancellationToken)
            .ConfigureAwait(false);
        return now.ToUnixTimeMilliseconds();
    }

    protected override async IAsyncEnumerable<DeadLetter> ReadAsync(
        StreamPart part,
        string after,
        string until,
        [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        while (await RangeAsync(part, $"({after}", until, cancellationToken).ConfigureAwait(false) is [_, ..] page)
        {
            foreach (var entry in page)
            {
                after = entry.Id;
                if (Read(part, entry) is { } letter)
                {
                    yield return letter;
                }
            }
        }
    }

    private Task<StreamEntryReply[]> RangeAsync(
        StreamPart part,
        string from,
        string to,
        CancellationToken cancellationToken)
    {
        return EventBrowser.RangeAsync(
            deployment, KeyOf(part), from, to, EventBrowser.MaxEntries, isWhole: true, cancellationToken);
    }

    private sealed record StoredLetter(StreamPart Part, StreamEntryReply Entry);
}
