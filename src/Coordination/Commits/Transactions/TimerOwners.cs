using System.Collections.Concurrent;
using System.Text;
using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>Keeps two services from replacing each other's timers, because their classes have one name. Safe for concurrent use.</summary>
/// <remarks>For each event, Redis lists the services and classes that have scheduled it with a key, one pair on each line.</remarks>
internal sealed class TimerOwners(RedisStore store, string service)
{
    // The timer's own commit waits for the replicas.
    private static readonly RedisTransactionOptions s_options = new() { EvenIfFull = true, Durability = Durability.Memory };

    // The result of each claim is the reason for a refusal, or null.
    private readonly ConcurrentDictionary<EventType, Task<string?>> _claims = new();
    private volatile bool _hasSeenOutage;

    /// <summary>Starts to list this service for an event, unless that is done. Only a transaction can wait for the result.</summary>
    /// <exception cref="InvalidOperationException">The name is known to belong to other services.</exception>
    public void BeginClaim(EventType type)
    {
        if (!_claims.TryGetValue(type, out var claim) || claim.IsFaulted)
        {
            var claiming = Background.Start(() => store.RunSystemAsync(tx => ClaimAsync(tx, type), s_options, default).AsReadAsync());
            _claims[type] = claiming.Observed();
        }
        else if (claim.IsCompletedSuccessfully)
        {
            ThrowIfRefused(claim.Result);
        }
    }

    /// <summary>Waits for the result of <see cref="BeginClaim"/>.</summary>
    /// <exception cref="InvalidOperationException">The name belongs to other services.</exception>
    public async Task EndClaimAsync(EventType type)
    {
        var claim = _claims[type];
        if (_hasSeenOutage && !claim.IsCompleted && type.Stream.Parts.Count > 1)
        {
            return;
        }

        try
        {
            ThrowIfRefused(await claim.ConfigureAwait(false));
        }
        catch (Exception e) when (RedisFailure.IsOutage(e) && type.Stream.Parts.Count > 1)
        {
            // The list is in the first partition. The timers of the others must neither fail nor keep waiting with its shard.
            _hasSeenOutage = true;
        }
    }

    /// <summary>Reads whether a claim would be refused, so that an outbox can refuse its first timer without asking Redis.</summary>
    public async Task PreviewAsync(EventType type, CancellationToken cancellationToken)
    {
        var stored = await store.Storage.ReadAsync(KeyOf(type), cancellationToken).ConfigureAwait(false);
        if (FindRefusal(type, Parse(stored)) is { } refusal)
        {
            _claims[type] = Task.FromResult<string?>(refusal);
        }
    }

    // No group has this key, because the name of a group is escaped. Each Redis user that may publish the event may write it.
    private static string KeyOf(EventType type)
        => $"{StreamKeys.StateOf(type.Stream.Parts[0].Key, "timers")}:{StreamKeys.Escape(type.Name)}";

    private static List<Owner> Parse(StoredValue stored)
    {
        var lines = stored.Value is { } text ? Encoding.UTF8.GetString(text.Span).Split('\n') : [];
        return [.. lines.Select(line => line.Split('\t')).Select(parts => new Owner(parts[0], parts[^1]))];
    }

    private static void ThrowIfRefused(string? refusal)
    {
        if (refusal is not null)
        {
            throw new InvalidOperationException(refusal);
        }
    }

    private async Task<string?> ClaimAsync(Transaction tx, EventType type)
    {
        var key = KeyOf(type);
        var owners = Parse(await tx.ReadStoredAsync(key).ConfigureAwait(false));
        var own = new Owner(service, ClassName.Of(type.Type));
        var refusal = FindRefusal(type, owners);
        if (refusal is null && !owners.Contains(own))
        {
            var lines = owners.Append(own).Select(owner => $"{owner.Service}\t{owner.Class}");
            tx.Write(key, Encoding.UTF8.GetBytes(string.Join('\n', lines)));
        }

        return refusal;
    }

    private string? FindRefusal(EventType type, List<Owner> owners)
    {
        var ownClass = ClassName.Of(type.Type);
        if (type.HasConfiguredName || owners is [] || owners.Exists(owner => owner.Service == service || owner.Class == ownClass))
        {
            return null;
        }

        return $"The service {owners[0].Service} schedules '{type.Name}' with the class [{owners[0].Class}], so a key could replace its timer. "
            + $"Add redis.ConfigureEvent<{type.Type.Name}>(events => events.Name = \"...\"): with another name for separate timers, "
            + $"or with \"{type.Name}\" to share them.";
    }

    private sealed record Owner(string Service, string Class);
}
