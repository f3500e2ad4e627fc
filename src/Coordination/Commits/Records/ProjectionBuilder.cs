using System.Runtime.CompilerServices;

namespace AspireRedis.Coordination;

/// <summary>Declares how the events of one record type change the rows of a projection. Other events are skipped.</summary>
/// <remarks>
/// Each event takes effect once. The events of one record arrive in the order of its history, but different records have no common
/// order. A function can run several times and on any thread, so it must depend only on its arguments. If it throws, the later events
/// of that record wait until you deploy a fix. Each call gets its own copy of the event. See docs/guides/projections.md.
/// </remarks>
/// <typeparam name="TRow">The type of the rows.</typeparam>
public sealed class ProjectionBuilder<TRow>
    where TRow : class
{
    private readonly List<ProjectionRule> _rules;

    internal ProjectionBuilder(List<ProjectionRule> rules) => _rules = rules;

    /// <summary>Declares an event that creates the row with the id of its record, in a projection without an empty row.</summary>
    /// <remarks>While the row does not exist, other events are skipped. If it exists, only <c>On</c> gets this event.</remarks>
    /// <typeparam name="TEvent">The event type, or a union of event types.</typeparam>
    /// <param name="create">Returns the first state of the row, or null to create none.</param>
    public ProjectionBuilder<TRow> StartsWith<TEvent>(Func<RecordEvent<TEvent>, TRow?> create)
        where TEvent : notnull
    {
        ArgumentNullException.ThrowIfNull(create);
        _rules.Add(RuleOf<TEvent>((_, _, happened) => create(happened)) with { IsStart = true });
        return this;
    }

    /// <summary>Applies an event to the row that has the id of the event's record. Deleting the record deletes that row.</summary>
    /// <remarks>Only one source of a projection can use this method. In the others, pass <c>e => e.RecordId</c> as the row's id.</remarks>
    /// <typeparam name="TEvent">The event type, or a union of event types.</typeparam>
    /// <param name="apply">Returns the next state of the row, or null to delete it.</param>
    public ProjectionBuilder<TRow> On<TEvent>(Func<TRow, RecordEvent<TEvent>, TRow?> apply)
        where TEvent : notnull
    {
        ArgumentNullException.ThrowIfNull(apply);
        _rules.Add(RuleOf<TEvent>((row, _, happened) => apply(row, happened)));
        return this;
    }

    /// <summary>Applies an event to a row that several records may share, in any partition. Deleting a record keeps that row.</summary>
    /// <typeparam name="TEvent">The event type, or a union of event types.</typeparam>
    /// <param name="rowId">Returns the id of the row, or null to skip the event.</param>
    /// <param name="apply">Returns the next state of the row, or null to delete it.</param>
    [OverloadResolutionPriority(1)] // Otherwise, a function that only throws would match both overloads.
    public ProjectionBuilder<TRow> On<TEvent>(Func<RecordEvent<TEvent>, string?> rowId, Func<TRow, RecordEvent<TEvent>, TRow?> apply)
        where TEvent : notnull
    {
        ArgumentNullException.ThrowIfNull(rowId);
        ArgumentNullException.ThrowIfNull(apply);
        return OnEach<TEvent>(happened => [rowId(happened)], (row, _, happened) => apply(row, happened));
    }

    /// <inheritdoc cref="On{TEvent}(Func{RecordEvent{TEvent}, string}, Func{TRow, RecordEvent{TEvent}, TRow})"/>
    public ProjectionBuilder<TRow> On<TEvent>(Func<RecordEvent<TEvent>, RecordId?> rowId, Func<TRow, RecordEvent<TEvent>, TRow?> apply)
        where TEvent : notnull
    {
        ArgumentNullException.ThrowIfNull(rowId);
        return On<TEvent>(happened => rowId(happened)?.Text, apply);
    }

    /// <summary>Applies an event to several shared rows, such as one for each product of an order.</summary>
    /// <typeparam name="TEvent">The event type, or a union of event types.</typeparam>
    /// <param name="rowIds">Returns the ids of the rows. Nulls are skipped, and a repeated id counts once.</param>
    /// <param name="apply">Gets a row, its id and the whole event. Returns the next state of the row, or null to delete it.</param>
    public ProjectionBuilder<TRow> OnEach<TEvent>(
        Func<RecordEvent<TEvent>, IEnumerable<string?>?> rowIds,
        Func<TRow, string, RecordEvent<TEvent>, TRow?> apply)
        where TEvent : notnull
    {
        ArgumentNullException.ThrowIfNull(rowIds);
        ArgumentNullException.ThrowIfNull(apply);
        _rules.Add(RuleOf(apply) with { SharedRowIds = (id, entry) => rowIds(new RecordEvent<TEvent>(id, entry)) ?? [] });
        return this;
    }

    private static ProjectionRule RuleOf<TEvent>(Func<TRow, string, RecordEvent<TEvent>, TRow?> apply)
        where TEvent : notnull
        => new(typeof(TEvent), (row, rowId, id, entry) => apply((TRow)row!, rowId, new RecordEvent<TEvent>(id, entry)));
}

/// <summary>The arguments of one call of <c>Projects</c>. Without an empty row, an event starts each row.</summary>
internal sealed record ProjectedType(Type Type, object? EmptyRow, List<ProjectionRule> Rules);

internal delegate object? RowFunction(object? row, string rowId, string recordId, HistoryEntry entry);

/// <summary>The arguments of one call of <c>StartsWith</c>, <c>On</c> or <c>OnEach</c>.</summary>
internal sealed record ProjectionRule(Type Event, RowFunction Apply)
{
    /// <summary>Gets the function that selects shared rows by a record's id and its event; null if the row has the record's id.</summary>
    public Func<string, HistoryEntry, IEnumerable<string?>>? SharedRowIds { get; init; }

    /// <summary>Gets a value indicating whether the function creates the row. It then gets no earlier state.</summary>
    public bool IsStart { get; init; }

    public bool HasOwnRow => SharedRowIds is null;

    /// <summary>Gets the word for the rule's rows in the identity of a projection. It is a stored format.</summary>
    public string RowKind => this switch
    {
        { IsStart: true } => "new",
        { HasOwnRow: true } => "own",
        _ => "shared",
    };
}
