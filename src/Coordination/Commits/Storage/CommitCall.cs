using System.Globalization;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>One commit on its way to <c>commit.lua</c>, and its result.</summary>
/// <param name="commit">The commit. It must not change any more.</param>
/// <param name="leases">The leases behind <see cref="Commit.Leases"/>.</param>
internal sealed class CommitCall(Commit commit, List<QueuedLease> leases)
{
    private const int BytesPerOperation = 48;
    private const int BytesPerArgument = 2;

    public Commit Commit => commit;

    public List<QueuedLease> Leases => leases;

    /// <summary>Gets the keys of each lock that must be free, and of its queue.</summary>
    public List<(string Lease, string Queue)> FreeLocks { get; } = commit.FreeLocks.ConvertAll(KeysOfLock);

    /// <summary>Gets the approximate size of the keys and arguments.</summary>
    public long Bytes { get; } = Measure(commit);

    // Callers continue on the thread pool, so that they cannot delay each other.
    public TaskCompletionSource<string> Result { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Translates the numbers of the failed checks, which have the order of <see cref="CommitEncoder"/>.</summary>
    public CommitOutcome OutcomeOf(string refusals)
    {
        if (refusals.Length == 0)
        {
            return CommitOutcome.Applied;
        }

        var failed = Array.ConvertAll(refusals.Split(' '), number => int.Parse(number, CultureInfo.InvariantCulture) - 1);
        if (failed[0] < leases.Count)
        {
            leases[failed[0]].Lose();
            return new CommitOutcome.LostLease(commit.Leases[failed[0]]);
        }

        Address[] checkedNames = [.. commit.Reads.Keys, .. commit.Claims.Select(claim => claim.Key), .. commit.FreeLocks];
        var firstExpiryCheck = leases.Count + checkedNames.Length;
        if (failed[0] >= firstExpiryCheck)
        {
            return new CommitOutcome.ExpiringKey(commit.KeysWithoutExpiry[failed[0] - firstExpiryCheck]);
        }

        // After a conflict, an expiry does not count, because the next run may not set that record.
        var conflicts = failed.Where(check => check < firstExpiryCheck);
        return new CommitOutcome.Conflict([.. conflicts.Select(check => checkedNames[check - leases.Count])]);
    }

    private static (string Lease, string Queue) KeysOfLock(string name)
    {
        var keys = LeaseKeys.Of(name);
        return (keys.Lease!, keys.Queue!);
    }

    private static long Measure(Commit commit)
    {
        long bytes = BytesPerOperation * (commit.Leases.Count + commit.FreeLocks.Count);
        foreach (var address in commit.Reads.Keys)
        {
            bytes += BytesPerOperation + address.Key.Length;
        }

        foreach (var claim in commit.Claims)
        {
            bytes += BytesPerOperation + claim.Key.Length;
            bytes += claim.Write is null ? 0 : Measure(claim.Write);
        }

        foreach (var write in commit.Writes.Values)
        {
            bytes += Measure(write);
        }

        foreach (var change in commit.Changes)
        {
            bytes += Measure(change);
        }

        return bytes;
    }

    private static long Measure(Change change)
    {
        var content = change switch
        {
            Change.Write write => write.Stored.Value?.Length ?? 0,
            Change.Append append => Measure(append.Fields),
            Change.Schedule timer => Measure(timer.Fields) + (2 * timer.Timer.Length),
            Change.Unschedule timer => 2 * timer.Timer.Length,
            Change.Index index => index.Id.Length,
            Change.Broadcast broadcast => broadcast.Payload.Length,
            Change.Move or Change.Expire => 0,
        };
        return BytesPerOperation + change.Key.Length + content;
    }

    private static long Measure(RedisValue[] fields) => StreamFields.BytesOf(fields) + (BytesPerArgument * fields.Length);
}
