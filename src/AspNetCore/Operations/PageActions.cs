using AspireRedis.Coordination;

namespace AspireRedis.AspNetCore.Operations;

internal sealed record GroupRequest(string Stream, string Group);

internal sealed record KeyRequest(string Stream, string Group, string Key);

internal sealed record RetryRequest(string Stream, string Group, string Id);

/// <summary>Selects a timer. The event id tells it apart from a later timer with the same key.</summary>
internal sealed record TimerRequest(string Stream, string Id, string EventId);

/// <summary>Selects a job. With an occurrence, <c>cancel</c> affects only the run for that occurrence.</summary>
internal sealed record JobRequest(string Name, string? Argument = null, DateTimeOffset? Occurrence = null);

internal sealed record ServiceRequest(string Name);

/// <summary>
/// Selects one dead letter by its id or, for the actions that end with <c>-all</c>, by a group, a search and a limit.
/// </summary>
internal sealed record DeadLetterRequest(
    string Stream,
    string? Id = null,
    IReadOnlyDictionary<string, string?>? Changes = null,
    string? Group = null,
    string? Search = null,
    string? Cursor = null,
    bool IsConfirmed = false,
    string[]? Until = null);

/// <summary>
/// Makes the changes that operators request. Repeating a request is safe, except that it can run a job again.
/// </summary>
internal sealed class PageActions(Lazy<DeploymentRoot> root, OperatorPageOptions options)
{
    private const int MaxBatch = 500;

    private readonly FieldMask _mask = new(options.HiddenFields);

    public async Task<object> ChangeGroupAsync(string action, GroupRequest request, CancellationToken cancellationToken)
    {
        EnsureKnownAction(action, "pause", "resume");
        var scope = await ReadScopeAsync(cancellationToken).ConfigureAwait(false);
        var stream = scope.KnownStream(request.Stream);

        var exists = action == "pause"
            ? await scope.Groups.PauseAsync(stream, request.Group, cancellationToken).ConfigureAwait(false)
            : await scope.Groups.ResumeAsync(stream, request.Group, cancellationToken).ConfigureAwait(false);
        return OneOrNotFound(exists, $"The stream '{stream}' has no group '{request.Group}'.");
    }

    public async Task<object> ChangeKeyAsync(string action, KeyRequest request, CancellationToken cancellationToken)
    {
        EnsureKnownAction(action, "pause", "resume", "delete");
        var scope = await ReadScopeAsync(cancellationToken).ConfigureAwait(false);
        var stream = scope.KnownStream(request.Stream);
        if (action == "delete")
        {
            var count = await scope.Groups
                .DeleteBacklogAsync(stream, request.Group, request.Key, cancellationToken)
                .ConfigureAwait(false);
            return new { Count = count };
        }

        var change = action == "pause"
            ? scope.Groups.PauseKeyAsync(stream, request.Group, request.Key, cancellationToken)
            : scope.Groups.ResumeKeyAsync(stream, request.Group, request.Key, cancellationToken);
        var exists = await change.ConfigureAwait(false);
        return OneOrNotFound(exists, $"The stream '{stream}' has no group '{request.Group}'.");
    }

    public async Task<object> RetryAsync(string action, RetryRequest request, CancellationToken cancellationToken)
    {
        EnsureKnownAction(action, "retry");
        var scope = await ReadScopeAsync(cancellationToken).ConfigureAwait(false);
        var stream = scope.KnownStream(request.Stream);
        var notFound = $"The event is no longer pending in the group '{request.Group}'.";

        var location = await scope.DeadLetters.LocateAsync(stream, request.Id, cancellationToken).ConfigureAwait(false);
        if (location is not { } entry)
        {
            throw PageProblem.NotFound(notFound);
        }

        var isPending = await scope.Browser
            .RetryAsync(entry.Part, request.Group, entry.EntryId, cancellationToken)
            .ConfigureAwait(false);
        return OneOrNotFound(isPending, notFound);
    }

    public async Task<object> ChangeTimerAsync(string action, TimerRequest request, CancellationToken cancellationToken)
    {
        EnsureKnownAction(action, "run", "cancel");
        var scope = await ReadScopeAsync(cancellationToken).ConfigureAwait(false);
        var stream = scope.KnownStream(request.Stream);

        var exists = await scope.Groups
            .ChangeTimerAsync(stream, request.Id, request.EventId, cancel: action == "cancel", cancellationToken)
            .ConfigureAwait(false);
        return OneOrNotFound(exists, "The timer has already fired, or it was cancelled or replaced.");
    }

    public async Task<object> ChangeJobAsync(string action, JobRequest request, CancellationToken cancellationToken)
    {
        var scope = await ReadScopeAsync(cancellationToken).ConfigureAwait(false);
        var jobs = scope.Jobs;
        var change = action switch
        {
            "run" => jobs.RunNowAsync(request.Name, request.Argument, cancellationToken),
            "cancel" => jobs.ChangeAsync(request.Name, request.Argument, Cancel, cancellationToken),
            "pause" => jobs.PauseAsync(request.Name, request.Argument, cancellationToken),
            "resume" => jobs.ResumeAsync(request.Name, request.Argument, cancellationToken),
            _ => throw PageProblem.NotFound("The action must be run, cancel, pause or resume."),
        };

        var exists = await change.ConfigureAwait(false);
        var id = RecurringJobState.IdOf(request.Name, request.Argument);
        return OneOrNotFound(exists, $"No service has reported a recurring job '{id}'.");

        void Cancel(RecurringJobState state, DateTimeOffset now)
        {
            if (request.Occurrence is not null && request.Occurrence != state.Open?.Occurrence)
            {
                throw PageProblem.Conflict("That run has already ended, so nothing was cancelled.");
            }

            state.Cancel(now);
        }
    }

    public async Task<object> ForgetServiceAsync(
        string action,
        ServiceRequest request,
        CancellationToken cancellationToken)
    {
        EnsureKnownAction(action, "forget");
        var count = await root.Value.Reporter.ForgetAsync(request.Name, cancellationToken).ConfigureAwait(false);
        return OneOrNotFound(count > 0, $"The service '{request.Name}' has no stopped instance.");
    }

    public async Task<object> ChangeDeadLettersAsync(
        string action,
        DeadLetterRequest request,
        CancellationToken cancellationToken)
    {
        var scope = await ReadScopeAsync(cancellationToken).ConfigureAwait(false);
        var letters = scope.DeadLetters;
        var stream = scope.KnownStream(request.Stream);
        var notFound = $"The stream '{stream}' has no dead letter '{request.Id}'. "
            + "Someone may have requeued or deleted it.";

        switch (action)
        {
            case "requeue" when request is { Id: { } id, Group: null, Search: null }:
                var isRequeued = await RequeueAsync(letters, id, request, cancellationToken).ConfigureAwait(false);
                return OneOrNotFound(isRequeued, notFound);

            case "delete" when request is { Id: { } id, Group: null, Search: null, Changes: null }:
                var isDeleted = await letters.DeleteAsync(stream, id, cancellationToken).ConfigureAwait(false);
                return OneOrNotFound(isDeleted, notFound);

            case "requeue-all" when request is { Id: null, Changes: null }:
                return await letters
                    .RequeueAllAsync(stream, FilterOf(request), request.Cursor, MaxBatch, cancellationToken)
                    .ConfigureAwait(false);

            case "delete-all" when request is { Id: null, Changes: null }:
                return await letters
                    .DeleteAllAsync(stream, FilterOf(request), request.Cursor, MaxBatch, cancellationToken)
                    .ConfigureAwait(false);

            default:
                throw new ArgumentException(
                    "Use requeue or delete with an 'id', or requeue-all or delete-all without one.");
        }
    }

    /// <summary>Returns the response to an action on one item, or throws if the item does not exist.</summary>
    private static object OneOrNotFound(bool exists, string notFoundMessage)
    {
        if (!exists)
        {
            throw PageProblem.NotFound(notFoundMessage);
        }

        return new { Count = 1 };
    }

    private static void EnsureKnownAction(string action, params string[] known)
    {
        if (!known.Contains(action))
        {
            throw PageProblem.NotFound($"The action must be {string.Join(" or ", known)}.");
        }
    }

    private Task<PageScope> ReadScopeAsync(CancellationToken cancellationToken)
    {
        return PageScope.ReadAsync(root.Value, cancellationToken);
    }

    private DeadLetterFilter FilterOf(DeadLetterRequest request) => new()
    {
        Groups = request.Group is null ? [] : [request.Group],
        Search = letter => _mask.Matches(StoredEvent.Of(letter), request.Search),
        Until = request.Until,
    };

    private async Task<bool> RequeueAsync(
        RedisDeadLetters letters,
        string id,
        DeadLetterRequest request,
        CancellationToken cancellationToken)
    {
        var stream = request.Stream;
        if (request.Changes is not { } changes)
        {
            return await letters.RequeueAsync(stream, id, cancellationToken).ConfigureAwait(false) is not null;
        }

        var letter = await letters.FindAsync(stream, id, cancellationToken).ConfigureAwait(false);
        if (letter is null)
        {
            return false;
        }

        foreach (var (name, newValue) in changes)
        {
            var oldValue = letter.Fields.GetValueOrDefault(name, "");
            if (!_mask.MayEdit(name, oldValue) || !_mask.MayEdit(name, newValue ?? ""))
            {
                throw new ArgumentException(
                    $"The field '{name}' cannot be edited, because it is hidden or identifies the event.");
            }
        }

        var needsWarning = changes.Count > 0 && !request.IsConfirmed;
        if (needsWarning && await letters.HasNamedWriteAsync(stream, id, cancellationToken).ConfigureAwait(false))
        {
            throw PageProblem.Conflict(
                "The handler may already have made a named write with the old values. "
                + "It will not repeat that write, so only the rest of the handler would use your changes.");
        }

        return await letters.RequeueAsync(stream, id, changes, cancellationToken).ConfigureAwait(false) is not null;
    }
}
