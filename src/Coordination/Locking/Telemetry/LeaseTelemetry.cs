using System.Diagnostics;
using System.Diagnostics.Metrics;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination;

/// <summary>
/// Records the spans, metrics and log messages for one kind of lease. Spans and logs include the name of the lease.
/// Metrics do not, because the number of different names is unlimited.
/// </summary>
internal sealed class LeaseTelemetry(string kind, ILogger logger)
{
    private static readonly Histogram<double> s_wait = CoordinationDiagnostics.Duration(
        "redis.lock.wait.duration",
        "Time that callers took to acquire a lease, or to give up.");

    private static readonly Histogram<double> s_hold = CoordinationDiagnostics.Duration(
        "redis.lock.hold.duration",
        "Time for which leases were held.");

    private static readonly Counter<long> s_contentions = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.lock.contentions",
        "{contention}",
        "Callers that had to wait for a lease.");

    private static readonly Counter<long> s_lost = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.lock.lost",
        "{lease}",
        "Leases that were lost while they were held.");

    private static readonly Counter<long> s_fenceRejections = CoordinationDiagnostics.Meter.CreateCounter<long>(
        "redis.lock.fence.rejections",
        "{write}",
        "Writes that were rejected because of a stale fencing token.");

    private readonly KeyValuePair<string, object?> _kind = new("redis.lock.kind", kind);
    private readonly WaiterCount _waiters = WaiterCount.Of(kind);

    private bool _hasBegun;

    public ILogger Logger { get; } = new SafeLogger<LeaseTelemetry>(logger);

    /// <summary>Acquires a lease, and records the span and the metrics of the call.</summary>
    public async Task<ILease?> AcquireAsync(
        string resource,
        LeaseOptions options,
        TimeProvider clock,
        Func<Activity?, Task<ILease?>> acquire)
    {
        var source = CoordinationDiagnostics.ActivitySource;
        var activity = source.HasListeners() ? source.StartSafely(SpanName(resource), ActivityKind.Client) : null;
        if (!_hasBegun)
        {
            // Create the counters with the value 0. Otherwise, a dashboard that shows rates would miss the first event.
            _hasBegun = true;
            s_lost.AddSafely(0, [_kind]);
            s_fenceRejections.AddSafely(0, [_kind]);
        }

        Describe(activity, resource);
        var start = clock.GetTimestamp();
        var outcome = "failed";
        try
        {
            var lease = await acquire(activity).ConfigureAwait(false);
            outcome = lease is null ? "timeout" : "acquired";
            activity?.SetTag("redis.lock.fencing_token", lease?.FencingToken);
            return lease;
        }
        catch (OperationCanceledException)
        {
            outcome = "cancelled";
            throw;
        }
        catch (Exception e)
        {
            activity.Fail(e);
            throw;
        }
        finally
        {
            // If a listener threw here, the caller would not get the lease, and nobody would release it.
            Record(activity, outcome, options.StandsBy ? null : clock.GetElapsedTime(start));
            activity.StopSafely();
        }
    }

    /// <summary>
    /// Reports a caller that waits for another caller in the same instance. Redis does not know about this waiter.
    /// </summary>
    public Wait BeginWait(string resource, Activity? parent)
    {
        var activity = parent is null
            ? null
            : CoordinationDiagnostics.StartDetached(SpanName(resource), ActivityKind.Client, parent);
        Describe(activity, resource);
        return CountWaiter(resource, activity, position: null);
    }

    /// <summary>Counts a caller as waiting until the result is disposed. Returns null for a caller that only stands by.</summary>
    public Wait? CountWaiter(LeaseWaiter waiter, Activity? activity, int? position)
        => waiter.Options.StandsBy ? null : CountWaiter(waiter.Resource, activity, position);

    public void Held(TimeSpan time) => s_hold.RecordSafely(time.TotalSeconds, [_kind]);

    public void Lost(Lease lease)
    {
        s_lost.AddSafely(1, [_kind]);
        Logger.LogWarning(
            "The lease {Resource} was lost while it was held: it expired, or another client acquired it.",
            lease.Resource);
    }

    public void Abandoned(Lease lease) => Logger.LogWarning(
        "The lease {Resource} was never disposed and has been garbage-collected. "
        + "Other clients can acquire it when it expires. "
        + "Use 'await using' to dispose leases.",
        lease.Resource);

    public void ReleaseFailed(Lease lease)
        => Logger.LogWarning(
            "Could not release the lease {Resource}. Other clients have to wait until it expires.",
            lease.Resource);

    public void FenceRejection(Lease lease)
    {
        s_fenceRejections.AddSafely(1, [_kind]);
        Activity.Current?.AddEvent(new ActivityEvent("lease.fence_rejection"));
        Logger.LogWarning(
            "A write under the lease {Resource} was rejected because its fencing token {FencingToken} is stale.",
            lease.Resource,
            lease.FencingToken);
    }

    private static string SpanName(string resource)
    {
        var family = LeaseKeys.Family(resource);
        return family is null ? "lease acquire" : $"lease acquire {family}";
    }

    private Wait CountWaiter(string resource, Activity? activity, int? position)
    {
        s_contentions.AddSafely(1, [_kind]);
        _waiters.Add(resource, 1);
        activity?.AddEvent(new ActivityEvent("lease.contended"));
        activity?.SetTag("redis.lock.queue_position", position);
        return new Wait(this, resource, activity, Stopwatch.GetTimestamp());
    }

    private void Describe(Activity? activity, string resource)
    {
        activity?.SetTag("db.system.name", "redis");
        activity?.SetTag("redis.lock.kind", kind);
        activity?.SetTag("redis.lock.resource", resource);
    }

    private void Record(Activity? activity, string outcome, TimeSpan? waited)
    {
        activity?.SetTag("redis.lock.outcome", outcome);
        if (waited is { } time)
        {
            var tag = new KeyValuePair<string, object?>("redis.lock.outcome", outcome);
            s_wait.RecordSafely(time.TotalSeconds, [_kind, tag]);
        }
    }

    /// <summary>The wait of one caller.</summary>
    public readonly struct Wait(LeaseTelemetry telemetry, string resource, Activity? activity, long start) : IDisposable
    {
        public void Dispose() => telemetry._waiters.Add(resource, -1);

        /// <summary>Ends a wait that <see cref="BeginWait"/> has started, and its span.</summary>
        public void End(string outcome)
        {
            Dispose();
            telemetry.Record(activity, outcome, Stopwatch.GetElapsedTime(start));
            activity.EndDetached();
        }
    }
}
