namespace AspireRedis.Coordination;

/// <summary>Starts and changes the processes of one type by its definition. Safe for concurrent use.</summary>
internal sealed class ProcessWriter : IProcessWriter
{
    /// <exception cref="InvalidOperationException">The state or a signal cannot be stored.</exception>
    public ProcessWriter(RedisStore records, ProcessDefinition definition)
    {
        Records = records;
        Definition = definition;
        State = records.Records.Of(definition.State);

        // A migration must wait for an instance that runs steps, even if it has not run one yet.
        State.IsWriter |= definition.Steps.Count > 0;
        Store = new ProcessStore(records, definition.Describe(State.Options.Partitions));
        if (State.Name != definition.Name || State.Options.Fold is not null)
        {
            throw new InvalidOperationException(
                $"{definition.State} is the state of a process. Set its Name only in AddProcess, and declare no history.");
        }

        foreach (var signal in definition.Steps.Select(step => step.Signal).OfType<Type>())
        {
            TypeName.ThrowIfNotRoot(signal, records.Records.Of(signal).Schema.Json.Type);
        }
    }

    public RedisStore Records { get; }

    public ProcessDefinition Definition { get; }

    public RecordType State { get; }

    public ProcessStore Store { get; }

    public void Start(Transaction tx, string id, object state)
    {
        var start = CreateStart(id, state);
        tx.Defer(Store.KeyOf(id), () => StartAsync(tx, start));
    }

    public void SendStart(Transaction tx, string id, object state) => Store.Send(tx, CreateStart(id, state));

    public void Signal(Transaction tx, string id, object signal, string? signalId)
    {
        var type = Records.Records.Of(signal.GetType());
        var steps = Definition.Steps;
        if (steps.Count > 0 && !steps.Exists(step => step.Signal == type.Schema.Json.Type))
        {
            throw new ArgumentException($"The process {Definition.State} has no WaitFor for a {signal.GetType()}.", nameof(signal));
        }

        var payload = ProcessPayload.Of(type, signal);
        var hash = ProcessRecord.HashOf($"{type.Name} {signalId ?? payload.Value.GetRawText()}");
        Store.Send(tx, CreateMessage(id, ProcessCommand.Signal) with { Tag = hash, Payload = payload });
    }

    public void Cancel(Transaction tx, string id, string reason)
        => Store.Send(tx, CreateMessage(id, ProcessCommand.Cancel) with { Reason = reason });

    /// <summary>Stores the first state and requests the first step, unless the process exists.</summary>
    public async Task StartAsync(Transaction tx, ProcessMessage start)
    {
        var id = start.ProcessId;
        var process = await Store.ReadAsync(tx, id).ConfigureAwait(false);
        if (process.Status is not null)
        {
            return;
        }

        var stored = start.Payload!.ToRecord();
        var state = State.Read(id, stored);
        if (State.HasUnknownProperties(stored))
        {
            throw new InvalidDataException($"The first state of '{id}' has unknown properties. Upgrade this instance.");
        }

        tx.Records.Write(new RecordWrite(State, id, State.Serialize(state), Timeout.InfiniteTimeSpan));
        Change(tx, id, process, rules => rules.Start(start.Tag!));
    }

    public void Change(Transaction tx, string id, ProcessRecord process, Action<ProcessRules> change)
        => Store.Change(tx, id, process, now => change(new ProcessRules(Definition, process, now)));

    /// <exception cref="ArgumentException">The id is not valid for a record.</exception>
    private ProcessMessage CreateMessage(string id, ProcessCommand command)
    {
        _ = State.TagOf(id);
        return new ProcessMessage(id, command);
    }

    private ProcessMessage CreateStart(string id, object state)
    {
        ArgumentNullException.ThrowIfNull(state);
        var payload = ProcessPayload.Of(State, state);
        return CreateMessage(id, ProcessCommand.Start) with { Tag = ProcessRecord.NewTag(), Payload = payload };
    }
}
