namespace AspireRedis.Coordination;

/// <summary>Declares how the events of one record type change the rows of a projection. Other events are skipped.</summary>
/// <remarks>
/// Each event takes effect once. The events of one record arrive in the order of its history, but different records have no common
/// order. A function can run several times and on any thread, so it must depend only on its arguments. If it throws, the later events
/// of that record wait until you deploy a fix. See docs/guides/projections.md.
/// </remarks>
/// <typeparam name="TRow">The type of the rows.</typeparam>
public sealed class ProjectionBuilder<TRow>
    where TRow : class
{
    private readonly List<ProjectionRule> _rules;

    internal ProjectionBuilder(List<ProjectionRule> rules) => _rules = rules;

    /// <summary>Applies an event to the row that has the id of the event's record. Deleting the record deletes that row.</summary>
    /// <typeparam name="TEvent">The event type.</typeparam>
    /// <param name="apply">Returns the next state of the row, or null to delete it.</param>
    public ProjectionBuilder<TRow> On<TEvent>(Func<TRow, RecordEvent<TEvent>, TRow?> apply)
        where TEvent : class
    {
        _rules.Add(RuleOf(apply));
        return this;
    }

    /// <summary>Applies an event to a row that several records may share, in any partition. Call it again to change a second row.</summary>
    /// <typeparam name="TEvent">The event type.</typeparam>
    /// <param name="rowId">Returns the id of the row, or null to skip the event.</param>
    /// <param name="apply">Returns the next state of the row, or null to delete it.</param>
    public ProjectionBuilder<TRow> On<TEvent>(Func<RecordEvent<TEvent>, string?> rowId, Func<TRow, RecordEvent<TEvent>, TRow?> apply)
        where TEvent : class
    {
        ArgumentNullException.ThrowIfNull(rowId);
        _rules.Add(RuleOf(apply) with { SharedRowId = (id, entry) => rowId(new RecordEvent<TEvent>(id, entry)) });
        return this;
    }

    private static ProjectionRule RuleOf<TEvent>(Func<TRow, RecordEvent<TEvent>, TRow?> apply)
        where TEvent : class
    {
        ArgumentNullException.ThrowIfNull(apply);
        return new ProjectionRule(typeof(TEvent), (row, id, entry) => apply((TRow)row, new RecordEvent<TEvent>(id, entry)));
    }
}

/// <summary>The arguments of one call of <see cref="RecordBuilder{T}.Projects"/>.</summary>
internal sealed record ProjectedType(Type Type, object EmptyRow, List<ProjectionRule> Rules);

/// <summary>The arguments of one call of <c>On</c>. The functions get the id of the event's record, and the event.</summary>
internal sealed record ProjectionRule(Type Event, Func<object, string, HistoryEntry, object?> Apply)
{
    /// <summary>Gets the function that selects a shared row; null if the row has the id of the record.</summary>
    public Func<string, HistoryEntry, string?>? SharedRowId { get; init; }
}
