using System.Text.Json;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;

namespace AspireRedis.Coordination;

/// <summary>Reads and writes the inbox entry that lets a step or an undo commit in SQL only once.</summary>
/// <remarks>
/// All attempts of a visit share one entry. It contains the step's result, because a crash can keep that from reaching Redis.
/// Before a saga leaves a step without a result, it closes the entry, so that a late attempt cannot commit.
/// </remarks>
internal sealed class StepCommit(SagaTurn turn) : IStepCommit
{
    private const string RemedyForWrite = "A step can run again, so its changes are committed with its result. "
        + "Move this write to context.OnCommit(...), or set IsRepeatable in its options if it may happen in each attempt.";

    private readonly SagaRecord _saga = turn.Saga;

    /// <inheritdoc/>
    /// <remarks>
    /// The current visit alone is not enough. After Redis has lost data, a saga can reach another step with the same
    /// visit, or the same undo with another visit. A step that has failed after a pivot needs a new entry for its retry.
    /// </remarks>
    public string Id
        => $"saga:{turn.Writer.Definition.Name}:{_saga.IdempotencyKey}:{(IsUndo ? "undo" : "run")}:{_saga.FinalFailures}";

    public bool IsUndo => _saga.IsUndoing;

    public CancellationToken Token => turn.Delivery.Token;

    public UnitOfWork Work { get; } = new(RemedyForWrite) { Fence = turn.Delivery.Fence, MayExceedMemory = turn.Delivery.MayExceedMemory };

    /// <summary>Gets the state with which the step is called; null if no step is called.</summary>
    public StoredRecord? StoredState { get; init; }

    public bool HasBegun { get; set; }

    /// <summary>Gets the text that an inbox has committed, in this attempt or an earlier one; null if none is known.</summary>
    public string? Result { get; private set; }

    /// <summary>Gets a value indicating whether this attempt or an earlier one is known to have committed in SQL.</summary>
    public bool HasCommitted => Result is not null;

    /// <summary>Returns true if the saga of a <see cref="Result"/> has not stored it in Redis yet.</summary>
    public static async Task<bool> IsNeededAsync(string result, IStorage storage, CancellationToken cancellationToken)
    {
        var stored = Parse(result);
        var value = await storage.ReadAsync(stored.Key, cancellationToken).ConfigureAwait(false);
        return SagaRecord.Parse(value.Value).IsAt(stored.Visit);
    }

    public string Encode(Next next)
    {
        new PlanRules(turn.Writer.Definition, _saga).ThrowIfResultIsRefused(next);
        if (next.State is not null && !turn.Writer.Definition.State.IsInstanceOfType(next.State))
        {
            throw Misuse.Create($"The step returns a {next.State.GetType()}, but its saga has a {turn.Writer.Definition.State}.");
        }

        var state = next.State is null ? null : SagaPayload.Of(turn.Writer.State, next.State);
        if (state is not null)
        {
            turn.Writer.CheckLimits(turn.Id, state, StoredState);
        }

        var key = turn.Writer.Store.KeyOf(turn.Id);
        var stored = new StoredResult(key, _saga.Visit, state, next.Step, next.FailureReason, next.IsFinish, next.IsNewRound, next.Delay);
        return JsonSerializer.Serialize(stored, SagaJson.Default.StoredResult);
    }

    public Next Decode()
    {
        var stored = Parse(Result!);
        return new Next
        {
            State = stored.State is null ? null : turn.Writer.ReadState(turn.Id, stored.State),
            Step = stored.Step,
            FailureReason = stored.FailureReason,
            IsFinish = stored.IsFinish,
            IsNewRound = stored.IsNewRound,
            Delay = stored.Delay,
        };
    }

    public void Accept(InboxEntry entry)
        => Result = entry.Result ?? throw new PermanentFailureException("An earlier attempt gave up on this step.");

    /// <summary>Looks for the commit of an earlier attempt.</summary>
    /// <inheritdoc cref="IStepCommit.Accept" path="/exception"/>
    public async Task FindAsync()
    {
        if (await turn.Inboxes.FindAsync(Id, Token).ConfigureAwait(false) is { } entry)
        {
            Accept(entry);
        }
    }

    /// <summary>Refuses all later commits. Afterwards, <see cref="HasCommitted"/> is final.</summary>
    public async Task CloseAsync() => Result ??= await turn.Inboxes.CloseAsync(Id).ConfigureAwait(false);

    private static StoredResult Parse(string result) => JsonSerializer.Deserialize(result, SagaJson.Default.StoredResult)!;
}
