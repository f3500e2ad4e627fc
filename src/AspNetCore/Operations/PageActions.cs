using AspireRedis.Coordination;
using Microsoft.AspNetCore.Http;

namespace AspireRedis.AspNetCore.Operations;

internal sealed record GroupRequest(string Stream, string Group);

internal sealed record KeyRequest(string Stream, string Group, string Key);

internal sealed record RetryRequest(string Stream, string Group, string Id);

/// <summary>Selects a timer. The event id tells it apart from a later timer with the same key.</summary>
internal sealed record TimerRequest(string Stream, string Id, string EventId);

/// <summary>Selects a job. With an occurrence, <c>cancel</c> affects only the run for that occurrence.</summary>
internal sealed record JobRequest(string Name, string? Argument = null, DateTimeOffset? Occurrence = null);

internal sealed record ServiceRequest(string Name);

/// <summary>Selects one dead letter by its id or, for the actions that end with <c>-all</c>, by a group, a search and a limit.</summary>
internal sealed record DeadLetterRequest(
    string Stream, string? Id = null, IReadOnlyDictionary<string, string?>? Changes = null, string? Group = null, string? Search = null,
    string? Cursor = null, bool IsConfirmed = false, string[]? Until = null);

/// <summary>Makes the changes that operators request. Repeating a request is safe, except that it can run a job again.</summary>
internal sealed class PageActions(Lazy<DeploymentRoot> root, OperatorPageOptions options)
{
    private const int MaxBatch = 500;

    private readonly FieldMask _mask = new(options.HiddenFields);

    public async Task<object> ChangeGroupAsync(string action, GroupRequest request, CancellationToken cancellationToken)
    {
        var scope = await PageScope.ReadAsync(root.Value, cancellationToken).ConfigureAwait(false);
        var stream = scope.KnownStream(request.Stream);
        return One(await (action switch
        {
            "pause" => scope.Groups.PauseAsync(stream, request.Group, cancellationToken),
            "resume" => scope.Groups.ResumeAsync(stream, request.Group, cancellationToken),
            _ => throw PageProblem.NotFound("The action must be pause or resume."),
        }).ConfigureAwait(false), $"The stream '{stream}' has no group '{request.Group}'.");
    }

    public async Task<object> ChangeKeyAsync(string action, KeyRequest request, CancellationToken cancellationToken)
    {
        DemandAction(action, "pause", "resume", "delete");
        var scope = await PageScope.ReadAsync(root.Value, cancellationToken).ConfigureAwait(false);
        var stream = scope.KnownStream(request.Stream);
        if (action == "delete")
        {
            var count = await scope.Groups.DeleteBacklogAsync(stream, request.Group, request.Key, cancellationToken)
                .ConfigureAwait(false);
            return new { Count = count };
        }

        var changing = action == "pause"
            ? scope.Groups.PauseKeyAsync(stream, request.Group, request.Key, cancellationToken)
            : scope.Groups.ResumeKeyAsync(stream, request.Group, request.Key, cancellationToken);
        return One(await changing.ConfigureAwait(false), $"The stream '{stream}' has no group '{request.Group}'.");
    }

    public async Task<object> RetryAsync(string action, RetryRequest request, CancellationToken cancellationToken)
    {
        DemandAction(action, "retry");
        var scope = await PageScope.ReadAsync(root.Value, cancellationToken).ConfigureAwait(false);
        var entry = await scope.Letters.LocateAsync(scope.KnownStream(request.Stream), request.Id, cancellationToken).ConfigureAwait(false);
        var isPending = entry is { } found
            && await scope.Browser.RetryAsync(found.Part, request.Group, found.EntryId, cancellationToken).ConfigureAwait(false);
        return One(isPending, $"The event is no longer pending in the group '{request.Group}'.");
    }

    public async Task<object> ChangeTimerAsync(string action, TimerRequest request, CancellationToken cancellationToken)
    {
        DemandAction(action, "run", "cancel");
        var scope = await PageScope.ReadAsync(root.Value, cancellationToken).ConfigureAwait(false);
        var exists = await scope.Groups
            .ChangeTimerAsync(scope.KnownStream(request.Stream), request.Id, request.EventId, cancel: action == "cancel", cancellationToken)
            .ConfigureAwait(false);
        return One(exists, "The timer has already fired, or it was cancelled or replaced.");
    }

    public async Task<object> ChangeJobAsync(string action, JobRequest request, CancellationToken cancellationToken)
    {
        var jobs = (await PageScope.ReadAsync(root.Value, cancellationToken).ConfigureAwait(false)).Jobs;
        return One(await (action switch
        {
            "run" => jobs.RunNowAsync(request.Name, request.Argument, cancellationToken),
            "cancel" => jobs.ChangeAsync(request.Name, request.Argument, Cancel, cancellationToken),
            "pause" => jobs.PauseAsync(request.Name, request.Argument, cancellationToken),
            "resume" => jobs.ResumeAsync(request.Name, request.Argument, cancellationToken),
            _ => throw PageProblem.NotFound("The action must be run, cancel, pause or resume."),
        }).ConfigureAwait(false), $"No service has reported a recurring job '{RecurringJobState.IdOf(request.Name, request.Argument)}'.");

        void Cancel(RecurringJobState state, DateTimeOffset now)
        {
            if (request.Occurrence is not null && request.Occurrence != state.Open?.Occurrence)
            {
                throw new PageProblem(StatusCodes.Status409Conflict, "That run has already ended, so nothing was cancelled.");
            }
            state.Cancel(now);
        }
    }

    public async Task<object> ForgetServiceAsync(string action, ServiceRequest request, CancellationToken cancellationToken)
    {
        DemandAction(action, "forget");
        var count = await root.Value.Reporter.ForgetAsync(request.Name, cancellationToken)
            .ConfigureAwait(false);
        return One(count > 0, $"The service '{request.Name}' has no stopped instance.");
    }

    public async Task<object> ChangeDeadLettersAsync(string action, DeadLetterRequest request, CancellationToken cancellationToken)
    {
        var scope = await PageScope.ReadAsync(root.Value, cancellationToken).ConfigureAwait(false);
        var letters = scope.Letters;
        var stream = scope.KnownStream(request.Stream);
        var missing = $"The stream '{stream}' has no dead letter '{request.Id}'. Someone may have requeued or deleted it.";
        var filter = new DeadLetterFilter
        {
            Groups = request.Group is null ? [] : [request.Group],
            Search = letter => _mask.Matches(StoredEvent.Of(letter), request.Search),
            Until = request.Until,
        };
        return (action, request) switch
        {
            ("requeue", { Id: { } id, Group: null, Search: null })
                => One(await RequeueAsync(letters, id, request, cancellationToken).ConfigureAwait(false), missing),
            ("delete", { Id: { } id, Group: null, Search: null, Changes: null })
                => One(await letters.DeleteAsync(stream, id, cancellationToken).ConfigureAwait(false), missing),
            ("requeue-all", { Id: null, Changes: null })
                => await letters.RequeueAllAsync(stream, filter, request.Cursor, MaxBatch, cancellationToken).ConfigureAwait(false),
            ("delete-all", { Id: null, Changes: null })
                => await letters.DeleteAllAsync(stream, filter, request.Cursor, MaxBatch, cancellationToken).ConfigureAwait(false),
            _ => throw new ArgumentException("Use requeue or delete with an 'id', or requeue-all or delete-all without one."),
        };
    }

    private static object One(bool exists, string missing) => exists ? new { Count = 1 } : throw PageProblem.NotFound(missing);

    private static void DemandAction(string action, params string[] known)
    {
        if (!known.Contains(action))
        {
            throw PageProblem.NotFound($"The action must be {string.Join(" or ", known)}.");
        }
    }

    private async Task<bool> RequeueAsync(
        RedisDeadLetters letters, string id, DeadLetterRequest request, CancellationToken cancellationToken)
    {
        var stream = request.Stream;
        if (request.Changes is not { } changes)
        {
            return await letters.RequeueAsync(stream, id, cancellationToken).ConfigureAwait(false) is not null;
        }
        if (await letters.FindAsync(stream, id, cancellationToken).ConfigureAwait(false) is not { } letter)
        {
            return false;
        }
        foreach (var (name, value) in changes)
        {
            if (!_mask.MayEdit(name, letter.Fields.GetValueOrDefault(name, "")) || !_mask.MayEdit(name, value ?? ""))
            {
                throw new ArgumentException($"The field '{name}' cannot be edited, because it is hidden or identifies the event.");
            }
        }
        var needsWarning = changes.Count > 0 && !request.IsConfirmed;
        if (needsWarning && await letters.HasNamedWriteAsync(stream, id, cancellationToken).ConfigureAwait(false))
        {
            throw new PageProblem(StatusCodes.Status409Conflict, "The handler may already have made a named write with the old values. "
                + "It will not repeat that write, so only the rest of the handler would use your changes.");
        }
        return await letters.RequeueAsync(stream, id, changes, cancellationToken).ConfigureAwait(false) is not null;
    }
}
