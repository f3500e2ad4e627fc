using System.Globalization;

namespace AspireRedis.Tool.Doctor.Rules;

/// <summary>Rules about streams and consumer groups.</summary>
internal static class StreamRules
{
    private const string DeadLetters = ":dead";
    private const long Many = 10_000;

    // A running consumer reads every few seconds (ConsumerGroupOptions.BlockTimeout).
    private static readonly TimeSpan s_silence = TimeSpan.FromMinutes(2);

    // By default, the library trims events after one week.
    private static readonly TimeSpan s_old = TimeSpan.FromDays(30);

    public static IReadOnlyList<Rule> All { get; } =
    [
        new("unread-group", Severity.Warning,
            "Nothing processes the group's events, so confirmations or payments wait. The stream keeps these events and grows.",
            "start the service that uses this group, or delete an unused group with XGROUP DESTROY STREAM GROUP",
            d => d.Streams.SelectMany(s => s.Groups.Where(g => g.Waiting != 0 && (g.SilentFor is null || g.SilentFor > s_silence))
                .Select(g => new Fault(s.Key,
                    (g.SilentFor is { } silence ? $"no consumer of group {g.Name} was active for {Size.Of(silence)}" : $"group {g.Name} has no consumer")
                    + (g.Waiting > 0 ? string.Create(CultureInfo.InvariantCulture, $"; unprocessed events: {g.Waiting}") : ""))))),
        new("dead-letters", Severity.Warning,
            "The shop failed to process these events, so confirmations are missing or orders are unsettled.",
            "fix the cause and requeue the events (docs/operation.md#dead-letters)",
            d => d.Streams.Where(s => s.Key.EndsWith(DeadLetters, StringComparison.Ordinal) && s.Length > 0)
                .Select(s => new Fault(s.Key, string.Create(CultureInfo.InvariantCulture, $"dead letters: {s.Length}")))),
        new("endless-stream", Severity.Warning,
            "Nothing trims this stream, so it grows until memory is full.",
            "set RetentionPeriod for its event type in the service that publishes it (docs/streams.md#delete-old-events), or run XTRIM",
            d => d.Streams.Where(s => s.Length >= Many && s.Length == s.Added && s.Age > s_old
                    && !s.Key.EndsWith(DeadLetters, StringComparison.Ordinal))
                .Select(s => new Fault(s.Key, string.Create(
                    CultureInfo.InvariantCulture, $"it has {s.Length} events, and the oldest is {s.Age.TotalDays:0} days old")))),
    ];
}
