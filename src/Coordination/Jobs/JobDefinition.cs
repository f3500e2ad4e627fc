namespace AspireRedis.Coordination;

/// <summary>The arguments of one call to <c>AddRecurringJob</c>.</summary>
internal sealed record JobDefinition(string Name, Type Class, string? Cron, RecurringJobOptions Options)
{
    /// <summary>Gets the definition as other instances see it.</summary>
    public RecurringJobDeclaration Declaration { get; }
        = new($"{Class}, {Class.Assembly.GetName().Name}", Cron, Options.TimeZone.Id);
}

/// <summary>The record of the definition that is in force for a job name.</summary>
/// <remarks>
/// An instance that starts replaces the record, and the instances with this definition keep renewing it. If they have
/// all stopped, for example after a rollback, one of the remaining instances replaces it.
/// </remarks>
internal sealed record RecurringJobDeclaration(
    string Class,
    string? Cron,
    string TimeZone,
    DateTimeOffset ExpiresAt = default);
