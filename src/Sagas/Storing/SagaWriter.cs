using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>Starts and changes the sagas of one type by its definition. Safe for concurrent use.</summary>
internal sealed class SagaWriter : IStoreExtension
{
    /// <exception cref="InvalidOperationException">The state or a signal cannot be stored.</exception>
    public SagaWriter(RedisStore records, SagaDefinition definition)
    {
        Records = records;
        Definition = definition;
        State = records.Records.Of(definition.State);

        // A migration must wait for an instance that runs steps, even if it has not run one yet.
        State.IsWriter |= definition.Steps.Count > 0;
        Store = new SagaStore(records, definition.Describe(State.Options.Partitions));
        if (State.Name != definition.Name || State.Options.Fold is not null)
        {
            throw new InvalidOperationException(
                $"{definition.State} is the state of a saga. Set its Name only in AddSaga, and declare no history.");
        }

        foreach (var signal in definition.Steps.OfType<WaitDefinition>().Select(wait => wait.Signal))
        {
            var type = records.Records.Of(signal);
            TypeName.ThrowIfNotRoot(signal, type.Schema.Json.Type);
            type.IsAwaitedSignal = true;
        }
    }

    public RedisStore Records { get; }

    public SagaDefinition Definition { get; }

    public RecordType State { get; }

    public SagaStore Store { get; }

    public ExtensionReport Report => new(Definition.Name, Store.Type.Partitions, Store.Type.Steps);

    public static IEnumerable<SagaWriter> AllOf(RedisStore store) => store.Extensions.OfType<SagaWriter>();

    /// <exception cref="InvalidOperationException">The application has not added the saga.</exception>
    public static SagaWriter Of<T>(RedisStore store)
    {
        var state = store.Records.Of<T>();
        return AllOf(store).FirstOrDefault(writer => writer.State == state)
            ?? throw Misuse.Create($"{state.Schema.Json.Type} is not the state of a saga. Call AddSaga for it.");
    }

    public void Start(Transaction tx, string id, object state)
    {
        var start = CreateStart(tx, id, state);

        // Most ids are new, so the reads are left to the checks of the commit.
        tx.Assume(Store.KeyOf(id), StoredValue.Missing);
        tx.Assume(State.KeyOf(id), StoredValue.Missing);
        tx.Defer(Store.KeyOf(id), StartOrThrowAsync);

        async Task StartOrThrowAsync()
        {
            // A start by itself may be a repeated request. But a record that changes with it would wait for a saga that never runs.
            var mustBeNew = tx.Input.HasChangedRecords() && tx.Commit.Kind != CommitKind.Repeatable;
            var isNew = await TryStartAsync(tx, start).ConfigureAwait(false);
            if (mustBeNew && !isNew)
            {
                throw Misuse.Create(
                    $"Nothing was written. A saga '{Definition.Name}' with the id '{id}' already exists, so the changed records would "
                    + "commit without a new saga. Give each saga a new id, or call TryStartAsync and check its result.");
            }
        }
    }

    public Task<bool> TryStartAsync(Transaction tx, string id, object state) => TryStartAsync(tx, CreateStart(tx, id, state));

    public async Task<SagaInfo?> GetAsync(Transaction tx, string id)
    {
        tx.Input.AddRead(State.KeyOf(id));
        var saga = await Store.ReadAsync(tx, id).ConfigureAwait(false);
        saga.CancellationReason ??= await Store.ReadCancellationAsync(tx, id).ConfigureAwait(false);
        return saga.Status is null ? null : new SagaInfo(Definition.Name, id, saga);
    }

    /// <summary>Starts a saga through an event, without reading from Redis.</summary>
    public void SendStart(Transaction tx, string id, object state)
    {
        // The outbox cannot see everything that its SQL transaction changes, so it assumes that something depends on the start.
        var start = CreateStart(tx, id, state) with { MustBeNew = tx.Commit.Kind != CommitKind.Repeatable };
        CheckLimits(id, start.Payload!, earlier: null);
        Records.Written.AddRecord(State);
        Store.Send(tx, start);
    }

    /// <summary>Checks a state before SQL stores it. Afterwards, Redis must accept it.</summary>
    /// <exception cref="ArgumentException">The state or one of its indexed values is too large.</exception>
    public void CheckLimits(string id, SagaPayload state, StoredRecord? earlier)
        => new RecordWrite(State, id, state.GetJson().ToArray()).CheckLimits(earlier);

    public void Signal(Transaction tx, string id, object signal, string? signalId)
    {
        var type = Records.Records.Of(signal.GetType());
        var steps = Definition.Steps;
        if (steps.Count > 0 && !steps.OfType<WaitDefinition>().Any(wait => wait.Signal == type.Schema.Json.Type))
        {
            throw Misuse.Flag(
                new ArgumentException($"The saga {Definition.State} has no WaitFor for a {signal.GetType()}.", nameof(signal)));
        }

        if (signalId is null && tx.Commit.Kind == CommitKind.Repeatable)
        {
            throw Misuse.Flag(
                new ArgumentException("A repeatable write must give a signalId, or each repetition would count.", nameof(signalId)));
        }

        var message = CreateMessage(tx, id, SagaCommand.Signal) with
        {
            SignalId = signalId is null ? null : SagaRecord.HashOf($"{type.Name} {signalId}"),
            Payload = SagaPayload.Of(type, signal),
        };
        var bytes = message.Payload.GetJson().Length;
        InputLimits.CheckValue(bytes, "signal", type.Name);
        tx.Input.AddChange(bytes + InputLimits.BytesOf(message.Headers));
        Records.Written.AddSignal(type);
        Store.Send(tx, message);
    }

    public void Cancel(Transaction tx, string id, string reason)
    {
        _ = State.TagOf(id);
        var bytes = InputLimits.BytesOf(reason);
        InputLimits.CheckValue(bytes, "reason for the cancellation of", id);

        // Both the message and the flag contain the reason.
        tx.Input.AddChange(2 * bytes);
        Store.Cancel(tx, id, reason);
    }

    /// <summary>Stores the first state and enters the first step. If the saga exists, only notes that in its timeline.</summary>
    /// <param name="tx">The transaction.</param>
    /// <param name="saga">The record, which the transaction has read.</param>
    /// <param name="start">The request. Its tag becomes the seed of the saga.</param>
    /// <param name="apply">The function that applies rules to the record.</param>
    /// <param name="isInput">true if the application makes the request now; false if it comes from the stream.</param>
    public async Task StartAsync(Transaction tx, SagaRecord saga, SagaMessage start, Action<Action<SagaRules>> apply, bool isInput)
    {
        var id = start.SagaId;
        if (saga.Seed == start.Tag)
        {
            return;
        }

        if (saga.Status is not null)
        {
            Note(tx, id, saga, "Ignored another start with this id.");
            return;
        }

        var first = CreateFirstState(id, start.Payload!) with { IsInput = isInput };
        var stored = await tx.Records.ReadAsync(State, id).ConfigureAwait(false);
        var own = tx.Records.FindWrite(State.KeyOf(id));
        saga.KeepsState = own is null ? stored is not null : own.Json is not null;
        tx.Records.Write(first);
        saga.Headers = start.Headers is { Count: > 0 } ? start.Headers : null;
        apply(rules => rules.Start(start.Tag));
    }

    /// <summary>Reads the new saga state from a payload, which another version of the service may have written.</summary>
    /// <exception cref="InvalidDataException">This instance cannot read the state, or would lose a part of it.</exception>
    public object ReadState(string id, SagaPayload payload)
    {
        var stored = payload.ToRecord();
        var state = State.Read(id, stored);
        if (State.HasUnknownProperties(stored))
        {
            throw new InvalidDataException($"The new state of '{id}' has unknown properties. Upgrade this instance.");
        }

        return state;
    }

    /// <inheritdoc cref="SagaStore.Change"/>
    public void Change(Transaction tx, string id, SagaRecord saga, Action<SagaRules> change, ISagaTurn? turn = null)
    {
        Store.Change(tx, id, saga, Apply, turn);

        void Apply(DateTimeOffset now)
        {
            new SagaRules(Definition, saga, now).Apply(change, turn?.Message.Tag, turn is { WasInterrupted: true });
            if (saga.IsPastAllWaits && (saga.HasEnded || saga.HasMoreSignalsThanBatch))
            {
                new SignalQueue(Store, tx, id, saga).ResendBatch();
            }
        }
    }

    /// <summary>Adds an entry to the timeline, unless it repeats the last one.</summary>
    public void Note(Transaction tx, string id, SagaRecord saga, string text)
    {
        // A record without a timeline does not exist, and no timer would delete it.
        if (saga.Timeline.Count > 0 && saga.Timeline[^1].Text != text)
        {
            saga.Note(Records.Clock.GetUtcNow(), text);
            Store.Write(tx, id, saga);
        }
    }

    /// <summary>Returns the write of a first state. It keeps the properties that only the sender's code has.</summary>
    private RecordWrite CreateFirstState(string id, SagaPayload payload)
    {
        var sent = payload.ToRecord();
        var state = State.Read(id, sent);
        var hasUnknownProperties = State.HasUnknownProperties(sent);
        var json = hasUnknownProperties ? sent.Json.ToArray() : State.Serialize(state);
        return new RecordWrite(State, id, json, Timeout.InfiniteTimeSpan) { HasUnknownProperties = hasUnknownProperties };
    }

    private async Task<bool> TryStartAsync(Transaction tx, SagaMessage start)
    {
        tx.Input.AddRead(State.KeyOf(start.SagaId));
        tx.Input.AddBytes(InputLimits.BytesOf(start.Headers));
        var saga = await Store.ReadAsync(tx, start.SagaId).ConfigureAwait(false);
        var isNew = saga.Status is null;
        await StartAsync(tx, saga, start, change => Change(tx, start.SagaId, saga, change), isInput: true).ConfigureAwait(false);
        return isNew;
    }

    /// <exception cref="ArgumentException">The id is not valid for a record.</exception>
    private SagaMessage CreateMessage(Transaction tx, string id, SagaCommand command)
    {
        _ = State.TagOf(id);
        return SagaMessage.Create(id, command) with { Headers = tx.Input.CollectHeaders() };
    }

    private SagaMessage CreateStart(Transaction tx, string id, object state)
    {
        ArgumentNullException.ThrowIfNull(state);
        var payload = SagaPayload.Of(State, state);
        tx.Watched.Remove(state);
        return CreateMessage(tx, id, SagaCommand.Start) with { Payload = payload };
    }
}
