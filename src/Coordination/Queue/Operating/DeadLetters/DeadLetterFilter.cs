namespace AspireRedis.Coordination;

/// <summary>
/// Selects the dead letters that meet all specified conditions. Without conditions, it selects all dead letters.
/// </summary>
public sealed record DeadLetterFilter
{
    /// <summary>Gets or sets the groups that could not handle the event. Default: empty, for any group.</summary>
    public IReadOnlyCollection<string> Groups { get; set; } = [];

    /// <summary>Gets or sets a text that the reason must contain, ignoring case. Null, the default, means any reason.</summary>
    public string? Reason { get; set; }

    /// <summary>Gets or sets the name of the event, as in <see cref="EventOptions.Name"/>. Null, the default, means any event.</summary>
    public string? EventType { get; set; }

    /// <summary>
    /// Gets or sets the minimum time since the event became a dead letter, by the server's clock. Null, the default, means no minimum.
    /// </summary>
    public TimeSpan? OlderThan { get; set; }

    /// <summary>Gets or sets the value that <see cref="DeadLetter.IsCompensated"/> must have. Null, the default, means either.</summary>
    public bool? IsCompensated { get; set; }

    /// <summary>Gets the condition that an operator's search adds; null for none.</summary>
    internal Func<DeadLetter, bool>? Search { get; init; }

    /// <summary>
    /// Gets, for each partition, the highest entry id to select; null to select up to the newest dead letter.
    /// </summary>
    internal string[]? Until { get; init; }

    /// <summary>Returns whether a dead letter meets all conditions except those for its age.</summary>
    internal bool Matches(DeadLetter letter)
    {
        if (Groups.Count > 0 && !Groups.Contains(letter.Group))
        {
            return false;
        }

        if (Reason is not null && !letter.Reason.Contains(Reason, StringComparison.OrdinalIgnoreCase))
        {
            return false;
        }

        if (EventType is not null && letter.Fields.GetValueOrDefault(StreamFields.EventType) != EventType)
        {
            return false;
        }

        if (IsCompensated is not null && letter.IsCompensated != IsCompensated)
        {
            return false;
        }

        return Search is null || Search(letter);
    }
}
