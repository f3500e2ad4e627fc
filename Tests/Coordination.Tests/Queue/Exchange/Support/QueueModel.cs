using System.Collections.Concurrent;
using System.Diagnostics;

namespace AspireRedis.Coordination.Tests.Support.Queue;

/// <summary>The settings that a generated group combines.</summary>
[Flags]
internal enum QueueFeatures
{
    None = 0,
    OrderingKey = 1,
    FairnessKey = 2,
    Limits = 4,
    Batches = 8,
    Partitions = 16,
}

/// <summary>A generated event. Its handler fails a number of times, or always if that number is negative.</summary>
[RedisName("step")]
internal sealed record Step(string Tenant, int Key, int Number, int Failures);

/// <summary>The numbers of a tenant's events, in the order of their final commits.</summary>
internal sealed record StepLog(IReadOnlyList<int> Numbers);

/// <summary>Records what a group does, and compares it with the rules of the queue.</summary>
internal sealed class QueueModel(QueueFeatures features)
{
    public const int KeyConcurrency = 2;
    public const int GroupConcurrency = 3;
    public const int KeyRate = 10;

    private readonly Stopwatch _clock = Stopwatch.StartNew();

    public TimeSpan Now => _clock.Elapsed;

    public List<Step> Published { get; } = [];

    /// <summary>Gets the handler calls whose commit has succeeded.</summary>
    /// <remarks>Only these calls count towards the limits, because any other call may have lost its event in a takeover.</remarks>
    public ConcurrentQueue<(string Tenant, TimeSpan Start, TimeSpan End, bool HasLostPermit)> Calls { get; } = [];

    /// <summary>Gets or sets whether a failover may have lost the permits of MaxGroupConcurrency, which are not durable.</summary>
    public bool HasFailedOver { get; set; }

    public IEnumerable<string> FindViolations(IReadOnlyList<int> committed, IReadOnlyList<int> dead)
    {
        foreach (var step in Published)
        {
            var outcomes = (Commits: committed.Count(n => n == step.Number), Dead: dead.Count(n => n == step.Number));
            if (outcomes != (step.Failures < 0 ? (0, 1) : (1, 0)))
            {
                yield return $"Outcome: {step} has {outcomes.Commits} commits and {outcomes.Dead} dead letters.";
            }
        }

        var lanes = committed.GroupBy(number => (Published[number].Tenant, Published[number].Key));
        foreach (var lane in lanes.Where(lane => features.HasFlag(QueueFeatures.OrderingKey) && !lane.SequenceEqual(lane.Order())))
        {
            yield return $"Order: {lane.Key} has committed {string.Join(' ', lane)}.";
        }

        var hasKeyLimits = features.HasFlag(QueueFeatures.Limits | QueueFeatures.FairnessKey);
        foreach (var call in Calls.Where(_ => features.HasFlag(QueueFeatures.Limits)))
        {
            var started = Calls.Where(other => other.Start <= call.Start).ToList();
            var running = started.FindAll(other => other.End > call.Start);
            var permitted = running.Count(other => !other.HasLostPermit);
            if (permitted > GroupConcurrency && !HasFailedOver)
            {
                yield return $"Limit: {permitted} handlers ran at {call.Start}.";
            }
            if (hasKeyLimits && running.Count(other => other.Tenant == call.Tenant) > KeyConcurrency)
            {
                yield return $"Limit: too many handlers of {call.Tenant} ran at {call.Start}.";
            }
            if (hasKeyLimits && started.Count(other => other.Tenant == call.Tenant) > 2 + (KeyRate * call.Start.TotalSeconds))
            {
                yield return $"Limit: too many handlers of {call.Tenant} had started at {call.Start}.";
            }
        }
    }
}
