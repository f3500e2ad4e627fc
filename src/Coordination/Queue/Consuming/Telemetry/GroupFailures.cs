using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Queue;

/// <summary>The work that an instance of a group keeps trying without success. Safe for concurrent use.</summary>
/// <remarks>Each failure is logged and counted here, and degrades the health check until the work succeeds.</remarks>
internal sealed class GroupFailures(string group, TimeProvider clock, ILogger logger)
{
    // Work that is not repeated within this time has ended elsewhere, for example because another instance has taken over the entry.
    private static readonly TimeSpan s_maxAge = TimeSpan.FromMinutes(1);

    private readonly ConcurrentDictionary<(StreamPart Part, string Work), LastFailure> _current = new();

    /// <summary>Gets a finding for each kind of work that is failing.</summary>
    public IEnumerable<Finding> Findings
    {
        get
        {
            HashSet<string> described = [];
            foreach (var ((part, work), last) in _current)
            {
                if (IsRecent(last.At) && described.Add(work))
                {
                    var key = $"failing:{part.Stream}:{group}:{work}";
                    yield return ServiceFindings.OfFailedWork(key, $"Group {group} of {part.Stream} cannot {work}.", last.Failure);
                }
            }
        }
    }

    /// <summary>Records a failure. To keep the log short, its repetitions are logged only for debugging.</summary>
    /// <param name="part">The partition, or the whole stream.</param>
    /// <param name="work">The words that follow "cannot", such as "read".</param>
    /// <param name="failure">The exception.</param>
    /// <param name="level">The log level. By default, only a refusal is a warning, because the connection logs outages itself.</param>
    public void Report(StreamPart part, string work, Exception failure, LogLevel? level = null)
    {
        if (RegionNotActiveException.IsCauseOf(failure))
        {
            // The region monitor reports this.
            return;
        }

        var isRefusal = failure is RedisServerException && RedisFailure.Of(failure) == RedisFailureKind.Final;
        level ??= isRefusal ? LogLevel.Warning : LogLevel.Debug;
        var isRepeated = _current.TryGetValue((part, work), out var previous)
            && IsRecent(previous.At)
            && previous.Level >= level
            && previous.Failure.GetType() == failure.GetType();
        _current[(part, work)] = new LastFailure(failure, level.Value, clock.GetTimestamp());

        var tags = StreamTelemetry.Tags(part, group);
        tags.Add("redis.stream.work", work);
        StreamMetrics.Failures.AddSafely(1, tags);

        logger.Log(
            isRepeated ? LogLevel.Debug : level.Value,
            "Group {Group} of {Stream} cannot {Work} and keeps trying: {Reason}",
            group,
            part.Key,
            work,
            failure.Message);
    }

    /// <summary>Records that the work has succeeded.</summary>
    public void Clear(StreamPart part, string work)
    {
        // Unlike TryRemove, ContainsKey takes no lock.
        if (_current.ContainsKey((part, work)))
        {
            _current.TryRemove((part, work), out _);
        }
    }

    private bool IsRecent(long timestamp) => clock.GetElapsedTime(timestamp) < s_maxAge;

    private sealed record LastFailure(Exception Failure, LogLevel Level, long At);
}
