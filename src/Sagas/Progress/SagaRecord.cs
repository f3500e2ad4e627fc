using System.Collections.Immutable;
using System.Diagnostics;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;

namespace AspireRedis.Coordination;

/// <summary>A step that has begun and can be undone.</summary>
internal sealed record PendingUndo(string Step, int Visit, bool HasSucceeded);

/// <summary>A step that has succeeded, or that an operator has skipped.</summary>
internal sealed record DoneStep(string Step, int Visit);

/// <summary>A skip or an abort whose message has not been delivered yet.</summary>
internal sealed record QueuedRepair(SagaCommand Command, string Tag);

/// <summary>The stored progress of one saga. The application's state is a separate record with the same id.</summary>
/// <remarks><see cref="SagaInfo"/> describes the properties that have no comment here.</remarks>
internal sealed class SagaRecord
{
    // Each commit writes the whole record, so its size is limited.
    private const int MaxTimeline = 50;
    private const int MaxTextLength = 1000;
    private const int MaxQueuedRepairs = 10;

    /// <summary>Gets or sets the status; null if a signal or a cancellation has arrived before the start.</summary>
    public SagaStatus? Status { get; set; }

    public string? Step { get; set; }

    /// <summary>Gets or sets a number that increases each time that the saga reaches a step or an undo.</summary>
    public int Visit { get; set; }

    /// <summary>Gets or sets the tag of the one message or timer that continues the saga; null if none does.</summary>
    public string? Tag { get; set; }

    /// <summary>Gets or sets the random text from which the idempotency keys are derived.</summary>
    public string? Seed { get; set; }

    /// <summary>Gets or sets the number of steps and undos that an operator has skipped.</summary>
    public int Skipped { get; set; }

    /// <summary>Gets or sets a value indicating whether an attempt of the current step or undo may have had an effect.</summary>
    public bool HasBegun { get; set; }

    /// <summary>Gets or sets a value indicating whether the current step has begun as one that must answer.</summary>
    /// <remarks>This stores <see cref="StepDefinition.MustAnswer"/>, because another release may declare the step differently.</remarks>
    public bool AwaitsAnswer { get; set; }

    /// <summary>Gets or sets a value indicating whether the current step was a pivot when the saga reached it.</summary>
    public bool IsAtPivot { get; set; }

    /// <summary>Gets or sets a value indicating whether each instance commits the start of the current step before it calls it.</summary>
    /// <remarks>This stores <see cref="StepDefinition.MustAnswer"/> from the moment at which the saga reached the step.</remarks>
    public bool RecordsStart { get; set; }

    /// <summary>Gets or sets a number that increases whenever an attempt of the current step may have run.</summary>
    public int Calls { get; set; }

    /// <summary>Gets or sets the tag of a message that no skip or abort follows in the queue; null if none is queued.</summary>
    /// <remarks>Until that message arrives, no other one may begin a step.</remarks>
    public string? RepairBarrier { get; set; }

    /// <summary>Gets or sets the skips and aborts in the queue, oldest first; null if there are none. No rule depends on them.</summary>
    public ImmutableList<QueuedRepair>? QueuedRepairs { get; set; }

    /// <summary>Gets or sets the number of times that the current step has failed after a pivot, and needed an operator.</summary>
    public int FinalFailures { get; set; }

    /// <summary>Gets or sets the last successful pivot of the current round; null if there is none.</summary>
    public string? Pivot { get; set; }

    /// <summary>Gets or sets the last visit whose work is final, because of a pivot or a new round; null if there is none.</summary>
    public int? FinalVisit { get; set; }

    /// <summary>Gets or sets the number of times that middleware or a <see cref="SagaObstacle"/> has stopped the current step.</summary>
    public int Obstacles { get; set; }

    /// <summary>Gets or sets a value indicating whether the application had stored the state, so that it outlives the saga.</summary>
    public bool KeepsState { get; set; }

    /// <summary>Gets or sets the headers of the start; null if it had none.</summary>
    public IReadOnlyDictionary<string, string>? Headers { get; set; }

    public int Failures { get; set; }

    public int MaxAttempts { get; set; }

    public DateTimeOffset ChangedAt { get; set; }

    public DateTimeOffset? DueAt { get; set; }

    public string? Error { get; set; }

    public string? UndoReason { get; set; }

    /// <summary>Gets or sets the reason of the first request to cancel the saga; null if there was none.</summary>
    public string? CancellationReason { get; set; }

    public string? AwaitedSignal { get; set; }

    /// <summary>Gets or sets the time on Redis's clock by which the awaited signal must arrive; null if there is none.</summary>
    public DateTimeOffset? Deadline { get; set; }

    /// <summary>Gets or sets the names of the steps of the current round, in their order.</summary>
    public List<string> Plan { get; set; } = [];

    /// <summary>Gets or sets the last successful visit of each step in the current round, oldest first.</summary>
    public List<DoneStep> Done { get; set; } = [];

    /// <summary>Gets or sets the names of the steps whose work a pivot of the current round has made final.</summary>
    public List<string> FinalSteps { get; set; } = [];

    /// <summary>Gets or sets the steps to undo, oldest first.</summary>
    public List<PendingUndo> Undos { get; set; } = [];

    /// <summary>Gets or sets the signals in the <see cref="SignalQueue"/>, by the name of their type.</summary>
    public Dictionary<string, SignalRange> Signals { get; set; } = [];

    /// <summary>Gets or sets the signal type of each step whose last wait has timed out; null if no wait ever has.</summary>
    public ImmutableDictionary<string, string>? MissedSignals { get; set; }

    [JsonConverter(typeof(TimelineConverter))]
    public List<SagaEntry> Timeline { get; set; } = [];

    [JsonIgnore]
    public bool HasEnded => Status is SagaStatus.Completed or SagaStatus.Undone or SagaStatus.Stopped;

    [JsonIgnore]
    public bool IsUndoing => UndoReason is not null;

    /// <summary>Gets the skips and aborts that may still take effect. If the barrier is gone, their messages were lost.</summary>
    [JsonIgnore]
    public IEnumerable<SagaCommand> WaitingRepairs
        => RepairBarrier is null || QueuedRepairs is null || HasEnded ? [] : QueuedRepairs.Select(repair => repair.Command);

    [JsonIgnore]
    public int SignalCount => Signals.Values.Sum(range => range.Count);

    /// <summary>Gets a value indicating whether no wait can take a signal any more.</summary>
    [JsonIgnore]
    public bool IsPastAllWaits => IsUndoing || this is { Step: null, Status: not (null or SagaStatus.Waiting) };

    /// <summary>Gets the kept signals that the end of the saga must not delete unread, because they may become dead letters.</summary>
    [JsonIgnore]
    public IEnumerable<KeyValuePair<string, SignalRange>> SignalsToReject => Signals.Where(signals => RejectsUnconsumed(signals.Key));

    /// <summary>Gets the number of <see cref="SignalsToReject"/> that one commit removes.</summary>
    [JsonIgnore]
    public int SignalBatchSize => SignalsToReject.Select(signals => signals.Value.BatchSize).DefaultIfEmpty().Min();

    [JsonIgnore]
    public bool HasMoreSignalsThanBatch => SignalsToReject.Sum(signals => signals.Value.Count) > SignalBatchSize;

    /// <summary>Gets a value indicating whether the saga is completed, or needs only the commit of <c>OnEnd</c> for that.</summary>
    [JsonIgnore]
    public bool HasDoneAllSteps
        => !IsUndoing && this is { HasEnded: true } or { Step: null, Plan.Count: > 0, Status: not SagaStatus.Waiting };

    [JsonIgnore]
    public CancellationStatus Cancellation => this switch
    {
        { CancellationReason: null } => CancellationStatus.None,
        { HasDoneAllSteps: true } => CancellationStatus.TooLate,
        { IsUndoing: true } => CancellationStatus.Accepted,
        _ => CancellationStatus.Waiting,
    };

    /// <summary>Gets a text that identifies one visit of a step. The undo of that visit has the same text.</summary>
    [JsonIgnore]
    public string IdempotencyKey => HashOf($"{Seed} {CurrentUndo?.Visit ?? Visit} {Step}");

    /// <summary>Gets the step that is being undone; null if there is none.</summary>
    [JsonIgnore]
    public PendingUndo? CurrentUndo => IsUndoing ? Undos.LastOrDefault() : null;

    public static string NewTag() => RandomNumberGenerator.GetHexString(24, lowercase: true);

    /// <summary>Returns a random first visit, so that a late retry or skip does not match a new saga with the same id.</summary>
    public static int FirstVisitOf(string seed) => Convert.ToInt32(seed[..7], fromBase: 16);

    public static string HashOf(string text)
    {
        var hash = SHA256.HashData(Encoding.UTF8.GetBytes(text));
        return new Guid(hash.AsSpan(0, 16)).ToString();
    }

    public static string Shorten(string text) => text[..Math.Min(text.Length, MaxTextLength)];

    /// <summary>Reads a stored value. For a missing one, returns a saga that has not started.</summary>
    public static SagaRecord Parse(ReadOnlyMemory<byte>? value)
        => value is { } json ? JsonSerializer.Deserialize(json.Span, SagaJson.Default.SagaRecord)! : new();

    /// <summary>Returns a copy that can be changed separately. That is several times faster than parsing the record again.</summary>
    public SagaRecord Copy()
    {
        var copy = (SagaRecord)MemberwiseClone();
        copy.Plan = [.. Plan];
        copy.Done = [.. Done];
        copy.FinalSteps = [.. FinalSteps];
        copy.Undos = [.. Undos];
        copy.Signals = new Dictionary<string, SignalRange>(Signals);
        copy.Timeline = [.. Timeline];
        return copy;
    }

    public byte[] ToBytes() => JsonSerializer.SerializeToUtf8Bytes(this, SagaJson.Default.SagaRecord);

    public void Note(DateTimeOffset now, string text)
    {
        Timeline.Add(new SagaEntry(now, Step, Shorten(text), Activity.Current?.TraceId.ToString()));
        if (Timeline.Count > MaxTimeline)
        {
            Timeline.RemoveAt(0);
        }
    }

    /// <summary>Notes whether the current wait has got its signal.</summary>
    public void NoteEndOfWait(string signalType, bool hasTimedOut)
    {
        if (!hasTimedOut)
        {
            MissedSignals = MissedSignals?.Remove(Step!);
            return;
        }

        MissedSignals ??= [];
        MissedSignals = MissedSignals.SetItem(Step!, signalType);
    }

    /// <summary>Returns true if a signal of this type that has an id, and that no wait takes, becomes a dead letter.</summary>
    public bool RejectsUnconsumed(string signalType) => IsUndoing || MissedSignals?.ContainsValue(signalType) == true;

    /// <summary>Returns true if the saga is still at the step or undo that an operator has seen.</summary>
    public bool IsAt(int visit) => Visit == visit && Status is not null && !HasEnded;

    /// <summary>Sets the <see cref="RepairBarrier"/> for a skip or an abort. Returns false if the record has not changed.</summary>
    public bool TrySetBarrier(SagaMessage repair)
    {
        if (repair.Command == SagaCommand.Retry || Status is null || HasEnded)
        {
            return false;
        }

        var earlier = RepairBarrier is null ? null : QueuedRepairs?.TakeLast(MaxQueuedRepairs - 1);
        QueuedRepairs = [.. earlier ?? [], new QueuedRepair(repair.Command, repair.Tag)];
        RepairBarrier = repair.Tag;
        return true;
    }

    /// <summary>Notes that the message of a skip or an abort has arrived. Returns false if the record has not changed.</summary>
    public bool TryDequeueRepair(string tag)
    {
        if (QueuedRepairs?.Find(repair => repair.Tag == tag) is not { } arrived)
        {
            return false;
        }

        QueuedRepairs = QueuedRepairs.Count == 1 ? null : QueuedRepairs.Remove(arrived);
        return true;
    }

    /// <summary>Returns true if a skip or an abort may follow the message with this tag in the queue.</summary>
    public bool IsRepairQueuedBehind(string? tag) => RepairBarrier is not null && RepairBarrier != tag;
}
