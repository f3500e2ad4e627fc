using System.Globalization;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>An exclusive lease that has a holder or waiters.</summary>
/// <param name="Status">The state of the lease.</param>
/// <param name="Queue">The first waiters, in the order in which they get the lease.</param>
internal sealed record BusyLease(LeaseStatus Status, string[] Queue);

/// <summary>
/// Finds the exclusive leases that are in use. A register of leases would slow down each acquisition, so it scans keys.
/// </summary>
internal sealed class LeaseFinder(RedisDeployment deployment, WaiterCounter countWaitersAsync)
{
    private const int KeysPerScan = 500;
    private const int ScansPerCall = 20;
    private const int LeasesPerScript = 1000;
    private const int MaxWaiters = 10;

    private static readonly RedisScript s_findBusy = RedisScript.Load<LeaseFinder>("find-busy-leases", repeatable: true).ForAnyRegion();

    private readonly LeaseInspector _inspector = new(deployment, countWaitersAsync);

    /// <summary>Examines about 10,000 keys of one shard. Skips the leases that the Redis user may not read.</summary>
    /// <exception cref="ArgumentException">The cursor is invalid.</exception>
    public async Task<Page<BusyLease>> FindAsync(string? cursor, CancellationToken cancellationToken)
    {
        var primaries = deployment.Primaries;
        if ((cursor ?? "0/0").Split('/') is not [var number, var position]
            || !int.TryParse(number, NumberStyles.None, CultureInfo.InvariantCulture, out var shard)
            || !ulong.TryParse(position, NumberStyles.None, CultureInfo.InvariantCulture, out _))
        {
            throw new ArgumentException($"'{cursor}' is not a cursor that a previous call returned.", nameof(cursor));
        }

        List<string> known = [];
        for (var scans = 0; scans < ScansPerCall && shard < primaries.Count; scans++)
        {
            object[] arguments = [position, "MATCH", "*:fence*", "COUNT", KeysPerScan];
            var reply = await primaries[shard].QueryAsync("SCAN", arguments, cancellationToken).ConfigureAwait(false);
            known.AddRange(((string[])reply[1]!).Select(LeaseKeys.LeaseOfFence).OfType<string>());

            position = (string)reply[0]!;
            if (position == "0")
            {
                shard++;
            }
        }

        // A fencing token outlives its lease, so most of these leases are free.
        var batches = known.GroupBy(HashTag.Of).SelectMany(sameSlot => sameSlot.Chunk(LeasesPerScript));
        var busy = await Task.WhenAll(batches.Select(batch => FindBusyAsync(batch, cancellationToken))).ConfigureAwait(false);
        var descriptions = busy.SelectMany(keys => keys).Select(key => DescribeAsync(key, cancellationToken));
        var leases = await Task.WhenAll(descriptions).ConfigureAwait(false);
        var next = shard < primaries.Count ? $"{shard}/{position}" : null;
        return new Page<BusyLease>([.. leases.OfType<BusyLease>()], next);
    }

    private async Task<string[]> FindBusyAsync(string[] leases, CancellationToken cancellationToken)
    {
        var keys = leases.SelectMany(lease => new RedisKey[] { lease, new LeaseKeys(lease).Queue });
        var reply = await deployment.EvaluateAsync(s_findBusy, [.. keys], [], cancellationToken).ConfigureAwait(false);
        return (string[])reply!;
    }

    private async Task<BusyLease?> DescribeAsync(string key, CancellationToken cancellationToken)
    {
        try
        {
            var keys = new LeaseKeys(key);
            var status = await _inspector.DescribeAsync(key, keys, cancellationToken).ConfigureAwait(false);
            if (status.LastFencingToken == 0)
            {
                // The key that was found only ends like that of a fencing token, such as the record 'erin:fence'.
                return null;
            }

            if (status.Waiting == 0)
            {
                return status.Holder is null ? null : new BusyLease(status, Queue: []);
            }

            var queue = await deployment.RunAsync(
                keys.Queue,
                database => database.SortedSetRangeByRankAsync(
                    keys.Queue,
                    0,
                    MaxWaiters - 1,
                    flags: CommandFlags.DemandMaster),
                repeatable: true,
                cancellationToken).ConfigureAwait(false);

            // This also omits the waiter that has just been handed the lease, because a star marks that waiter.
            var waiters = queue.Select(waiter => waiter.ToString()).Where(LeaseWaiters.IsOwnerId);
            return new BusyLease(status, [.. waiters]);
        }
        catch (RedisServerException e) when (RedisFailure.Of(e) == RedisFailureKind.Final)
        {
            // The key belongs to another service, or to something other than an exclusive lease.
            return null;
        }
    }
}
