using AspireRedis.Chaos.Checking;
using AspireRedis.Chaos.Faults;

namespace AspireRedis.Chaos;

/// <summary>Describes one injected fault and its effects.</summary>
/// <param name="Fault">The fault.</param>
/// <param name="Target">The process or link that the fault hit.</param>
/// <param name="Begin">The time at which the fault began.</param>
/// <param name="End">The time at which the fault was undone.</param>
/// <param name="Whole">
/// The time at which all processes were healthy again and both Orders.Api instances had accepted an order. Null if the shop did not
/// recover.
/// </param>
/// <param name="Silence">
/// The longest time without an acknowledged order between <paramref name="Begin"/> and <paramref name="Whole"/>.
/// </param>
internal sealed record FaultRecord(Fault Fault, string Target, DateTimeOffset Begin, DateTimeOffset End, DateTimeOffset? Whole,
    TimeSpan Silence)
{
    public TimeSpan? Recovery => Whole - End;

    /// <summary>Gets the number of unsynced bytes that the fault removed from append-only files.</summary>
    public long RemovedBytes { get; init; }

    /// <summary>Gets the number of failed requests between <see cref="Begin"/> and <see cref="Whole"/>.</summary>
    public int Failed { get; init; }

    /// <summary>Gets the duration of the slowest request that completed between <see cref="Begin"/> and <see cref="Whole"/>.</summary>
    public TimeSpan LongestAnswer { get; init; }
}

/// <summary>The result of a chaos run.</summary>
internal sealed record ChaosResult(
    DateTimeOffset Begin,
    DateTimeOffset End,
    IReadOnlyList<FaultRecord> Faults,
    IReadOnlyList<DateTimeOffset> Acknowledgements,
    IReadOnlyDictionary<string, int> Answers,
    Observations Observations,
    IReadOnlyList<Violation> Violations);
