using AspireRedis.Coordination.Diagnostics;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Streams.Consuming;

/// <summary>Determines this instance's share of the partitions, and holds their leases.</summary>
/// <remarks>
/// <para>
/// A group has no leader. Each instance regularly runs a script that renews its registration as a member of the group.
/// If instances have joined or left, the script also divides the partitions again.
/// </para>
/// <para>
/// An instance reads a partition only while it holds the partition's lease. Even if two instances briefly disagree about their shares, only
/// one of them reads the partition.
/// </para>
/// </remarks>
/// <param name="deployment">The deployment that stores the stream.</param>
/// <param name="stream">The stream.</param>
/// <param name="options">
/// The options of the group. <see cref="ConsumerGroupOptions.MinIdle"/> is the TTL of the partition leases.
/// </param>
/// <param name="consumer">The name of the consumer.</param>
/// <param name="consumeAsync">A function that consumes one partition until its token is cancelled.</param>
/// <param name="failures">The failures of this instance.</param>
/// <param name="clock">The clock for renewing the leases and the registration.</param>
/// <param name="logger">The logger for partitions that this instance takes over or loses.</param>
internal sealed class PartitionAssignment(
    RedisDeployment deployment,
    EventStream stream,
    ConsumerGroupOptions options,
    string consumer,
    Func<int, PartitionFence, CancellationToken, Task> consumeAsync,
    GroupFailures failures,
    TimeProvider clock,
    ILogger logger)
{
    private const string Dividing = "determine its partitions";
    private const string Acquiring = "acquire a partition";

    private static readonly TimeSpan s_leaveTimeout = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan s_pause = TimeSpan.FromSeconds(1);
    private static readonly RedisScript s_divide
        = RedisScript.Load<PartitionAssignment>("divide-partitions", repeatable: true);

    // The interval is a third of MinIdle, so that two renewals can fail. It is at most 5 s, because a new instance receives partitions only
    // after the others have renewed their registrations.
    private readonly TimeSpan _interval = TimeSpan.FromSeconds(Math.Min(options.MinIdle.TotalSeconds / 3, 5));
    private readonly string _instance = Guid.NewGuid().ToString("N");
    private readonly Dictionary<int, Share> _shares = [];
    private readonly StreamPart _whole = StreamPart.Whole(stream.Name);

    private readonly LeaseOptions _lease = new()
    {
        Ttl = options.MinIdle,
        WaitTimeout = Timeout.InfiniteTimeSpan,
        EvenIfFull = true,
    };

    public async Task RunAsync(CancellationToken stopping)
    {
        var leases = new RedisLeaseProvider(deployment, clock);
        await using var leasesScope = leases.ConfigureAwait(false);
        try
        {
            while (!stopping.IsCancellationRequested)
            {
                await UpdateShareAsync(leases, stopping).ConfigureAwait(false);
                await WaitAsync(stopping).ConfigureAwait(false);
            }
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            // The consumer is stopping.
        }
        finally
        {
            foreach (var share in _shares.Values)
            {
                await share.End.CancelAsync().ConfigureAwait(false);
            }

            // Leave the group while the running handlers finish. The other instances can then already wait for the leases.
            await LeaveAsync().ConfigureAwait(false);
            await Task.WhenAll(_shares.Values.Select(s => s.Consuming)).ConfigureAwait(false);
        }
    }

    private async Task UpdateShareAsync(RedisLeaseProvider leases, CancellationToken stopping)
    {
        try
        {
            // A standby region does not consume events.
            await deployment.PrimaryOf(stream.Name).WaitUntilActiveAsync(stopping).ConfigureAwait(false);
            var share = await RenewMembershipAsync(leaving: false, stopping).ConfigureAwait(false);
            AssignPartitions(share, leases);
            failures.Clear(_whole, Dividing);
        }
        catch (Exception e) when (!stopping.IsCancellationRequested)
        {
            // The instance keeps its partitions as long as it can renew their leases.
            failures.Report(_whole, Dividing, e);
        }
    }

    /// <summary>
    /// Renews or removes this instance's registration in the group. Returns the numbers of its partitions.
    /// </summary>
    private async Task<int[]> RenewMembershipAsync(bool leaving, CancellationToken cancellationToken)
    {
        var key = StreamKeys.MembersOf(stream.Name, options.Group);
        var timeout = (long)options.MinIdle.TotalMilliseconds;
        RedisValue[] arguments = [_instance, consumer, stream.Parts.Count, timeout, leaving];
        var share = await deployment.EvaluateAsync(s_divide, [key], arguments, cancellationToken).ConfigureAwait(false);
        return (int[])share!;
    }

    /// <summary>Starts consuming partitions that are new in this instance's share, and stops those that are no longer part of it.</summary>
    private void AssignPartitions(int[] share, RedisLeaseProvider leases)
    {
        foreach (var (number, owned) in _shares)
        {
            if (owned.Consuming.IsCompleted)
            {
                _shares.Remove(number);
            }
            else if (!share.Contains(number))
            {
                _ = owned.End.CancelAsync();
            }
        }

        // If a partition is still stopping but belongs to the share again, the next renewal starts it.
        foreach (var number in share.Where(n => !_shares.ContainsKey(n)))
        {
            var end = new CancellationTokenSource();
            var consuming = Background.Run(() => KeepPartitionAsync(number, leases, end.Token));
            _shares.Add(number, new Share(end, consuming));
        }
    }

    /// <summary>
    /// Waits until the next renewal is due. Returns early if a partition has stopped, because it may have to start again.
    /// </summary>
    private async Task WaitAsync(CancellationToken stopping)
    {
        using var waitEnded = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        var due = Task.Delay(_interval, clock, waitEnded.Token);
        var running = _shares.Values.Select(share => share.Consuming).Where(task => !task.IsCompleted);
        await Task.WhenAny([due, .. running]).ConfigureAwait(false);
        await waitEnded.CancelAsync().ConfigureAwait(false);
    }

    /// <summary>Consumes a partition until the token is cancelled, and acquires its lease again if it is lost.</summary>
    private async Task KeepPartitionAsync(int number, RedisLeaseProvider leases, CancellationToken end)
    {
        var part = stream.Parts[number];
        await Loop.KeepRunningAsync(
            s_pause,
            clock,
            () => ConsumeWithLeaseAsync(number, leases, end),
            e => failures.Report(part, Acquiring, e),
            end).ConfigureAwait(false);
        failures.Clear(part, Acquiring);
    }

    private async Task ConsumeWithLeaseAsync(int number, RedisLeaseProvider leases, CancellationToken end)
    {
        var part = stream.Parts[number];
        var name = StreamKeys.PartitionLockOf(stream.Name, options.Group, stream.Layout.Tags[number]);
        var lease = await leases.AcquireAsync(name, _lease, end).ConfigureAwait(false);
        await using var leaseScope = lease.ConfigureAwait(false);
        failures.Clear(part, Acquiring);

        var fence = new PartitionFence(StreamKeys.FenceOf(part.Key, options.Group), lease);
        await using var losing = lease.LostToken.Register(fence.Lose).ConfigureAwait(false);
        using var stopping = CancellationTokenSource.CreateLinkedTokenSource(end, fence.Lost);
        logger.LogInformation(
            "Group {Group} takes over partition {Partition} of {Stream}.", options.Group, number, stream.Name);

        var tags = StreamMetrics.Tags(_whole, options.Group);
        StreamMetrics.Partitions.Add(1, tags);
        try
        {
            await consumeAsync(number, fence, stopping.Token).ConfigureAwait(false);
        }
        finally
        {
            StreamMetrics.Partitions.Add(-1, tags);
        }

        if (fence.Lost.IsCancellationRequested)
        {
            logger.LogWarning(
                "Group {Group} has lost partition {Partition} of {Stream}.", options.Group, number, stream.Name);
        }

        if (fence.WasRefused)
        {
            // Another instance has a higher fencing token, although this one held the lease.
            await Task.Delay(s_pause, clock, end).ConfigureAwait(false);
        }
    }

    private async Task LeaveAsync()
    {
        try
        {
            using var timeout = new CancellationTokenSource(s_leaveTimeout, clock);
            await RenewMembershipAsync(leaving: true, timeout.Token).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            logger.LogDebug(
                e, "Could not leave group {Group} of {Stream}. The other instances notice this after MinIdle.",
                options.Group, stream.Name);
        }
    }

    /// <summary>A partition that this instance consumes, or whose lease it is waiting for.</summary>
    /// <param name="End">The token source that stops the partition. It is not disposed, because handlers may still use its token.</param>
    /// <param name="Consuming">A task that completes when the lease of the partition is released.</param>
    private sealed record Share(CancellationTokenSource End, Task Consuming);
}
