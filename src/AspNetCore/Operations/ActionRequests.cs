namespace AspireRedis.AspNetCore.Operations;

/// <summary>The body of a request for an action.</summary>
internal interface IActionRequest
{
    /// <summary>Gets the call of <see cref="Coordination.RedisAccessRules"/> that allows the action.</summary>
    string Rule => "OperatorPage()";
}

/// <summary>Selects something in a stream.</summary>
internal interface IStreamRequest : IActionRequest
{
    string Stream { get; }

    string IActionRequest.Rule => $"Publishes(\"{Stream}\")";
}

internal sealed record GroupRequest(string Stream, string Group) : IStreamRequest;

/// <summary>Selects a fairness key. The pause of a key applies to all streams of its group.</summary>
internal sealed record KeyRequest(string Stream, string Group, string Key) : IStreamRequest;

/// <param name="Stream">The stream of the events.</param>
/// <param name="Group">The consumer group.</param>
/// <param name="Key">The fairness key.</param>
/// <param name="Until">The group's position in each partition when the operator counted the events. Later ones are not selected.</param>
internal sealed record BacklogRequest(string Stream, string Group, string Key, string[]? Until = null) : IStreamRequest;

internal sealed record RetryRequest(string Stream, string Group, string Id) : IStreamRequest;

/// <summary>Selects a timer. The event id tells it apart from a later timer with the same key.</summary>
internal sealed record TimerRequest(string Stream, string Id, string EventId) : IStreamRequest;

/// <summary>
/// Selects a job. If an occurrence is given, <c>cancel</c> affects only the run for that scheduled time.
/// </summary>
internal sealed record JobRequest(string Name, string? Argument = null, DateTimeOffset? Occurrence = null) : IActionRequest;

internal sealed record ServiceRequest(string Name) : IActionRequest;

internal sealed record DeadLetterRequest(string Stream, string Id) : IStreamRequest;

/// <param name="Stream">The stream of the dead letter.</param>
/// <param name="Id">The id of the dead letter.</param>
/// <param name="Changes">New values for fields of the event.</param>
/// <param name="EvenIfCompensated">true to confirm that a compensated event may be handled again.</param>
internal sealed record RequeueRequest(
    string Stream,
    string Id,
    Dictionary<string, string?>? Changes = null,
    bool EvenIfCompensated = false) : IStreamRequest;

/// <param name="Stream">The stream of the dead letters.</param>
/// <param name="Group">The consumer group; null for all groups.</param>
/// <param name="Search">The operator's search text; null for all dead letters.</param>
/// <param name="Cursor">The cursor that the previous batch returned.</param>
/// <param name="Until">
/// The id of the newest dead letter in each partition when the operator counted them. Later ones are not selected.
/// </param>
/// <param name="EvenIfCompensated">true to confirm that a requeue includes compensated events. A deletion always includes them.</param>
internal sealed record DeadLetterBatchRequest(
    string Stream,
    string? Group = null,
    string? Search = null,
    string? Cursor = null,
    string[]? Until = null,
    bool EvenIfCompensated = false) : IStreamRequest;

/// <summary>The response to an action: the number of items that it changed.</summary>
internal sealed record ChangeCount(long Count);
