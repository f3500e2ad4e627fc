using AspireRedis.Coordination;

namespace AspireRedis.AspNetCore.Operations;

internal sealed record GroupRequest(string Stream, string Group);

internal sealed record KeyRequest(string Stream, string Group, string Key);

internal sealed record RetryRequest(string Stream, string Group, string Id);

/// <summary>Selects a timer. The event id tells it apart from a later timer with the same key.</summary>
internal sealed record TimerRequest(string Stream, string Id, string EventId);

/// <summary>
/// Selects a job. If an occurrence is given, <c>cancel</c> affects only the run for that scheduled time.
/// </summary>
internal sealed record JobRequest(string Name, string? Argument = null, DateTimeOffset? Occurrence = null);

internal sealed record ServiceRequest(string Name);

internal sealed record DeadLetterRequest(string Stream, string Id);

/// <param name="Stream">The stream of the dead letter.</param>
/// <param name="Id">The id of the dead letter.</param>
/// <param name="Changes">New values for fields of the event.</param>
internal sealed record RequeueRequest(
    string Stream,
    string Id,
    IReadOnlyDictionary<string, string?>? Changes = null);

/// <param name="Stream">The stream of the dead letters.</param>
/// <param name="Group">The consumer group; null for all groups.</param>
/// <param name="Search">The operator's search text; null for all dead letters.</param>
/// <param name="Cursor">The cursor that the previous batch returned.</param>
/// <param name="Until">
/// The id of the newest dead letter in each partition when the operator counted them. Later ones are not selected.
/// </param>
internal sealed record DeadLetterBatchRequest(
    string Stream,
    string? Group = null,
    string? Search = null,
    string? Cursor = null,
    string[]? Until = null);

/// <summary>The response to an action: the number of items that it changed.</summary>
internal sealed record ChangeCount(long Count);

/// <summary>
/// Makes the changes that operators request. Repeating a request is safe, except that it can run a job again.
/// </summary>
internal sealed class PageActions(Lazy<DeploymentRoot> root, OperatorPageOptions options)
{
    private const int MaxBatch = 500;

    private readonly FieldMask _mask = new(options.HiddenFields);

    public async Task<ChangeCount> PauseGroupAsync(GroupRequest request, CancellationToken cancellationToken)
    {
        var scope = await ReadScopeAsync(cancellationToken).ConfigureAwait(false);
        var stream = scope.RequireStream(request.Stream);
        var exists = await scope.Groups.PauseAsync(stream, request.Group, cancellationToken).ConfigureAwait(false);
        return RequireGroup(exists, stream, request.Group);
    }

    public async Task<ChangeCount> ResumeGroupAsync(GroupRequest request, CancellationToken cancellationToken)
    {
        var scope = await ReadScopeAsync(cancellationToken).ConfigureAwait(false);
        var stream = scope.RequireStream(request.Stream);
        var exists = await scope.Groups.ResumeAsync(stream, request.Group, cancellationToken).ConfigureAwait(false);
        return RequireGroup(exists, stream, request.Group);
    }

    public async Task<ChangeCount> PauseKeyAsync(KeyRequest request, CancellationToken cancellationToken)
    {
        var scope = await ReadScopeAsync(cancellationToken).ConfigureAwait(false);
        var stream = scope.RequireStream(request.Stream);
        var exists = await scope.Groups
            .PauseKeyAsync(stream, request.Group, request.Key, cancellationToken)
            .ConfigureAwait(false);
        return RequireGroup(exists, stream, request.Group);
    }

    public async Task<ChangeCount> ResumeKeyAsync(KeyRequest request, CancellationToken cancellationToken)
    {
        var scope = await ReadScopeAsync(cancellationToken).ConfigureAwait(false);
        var stream = scope.RequireStream(request.Stream);
        var exists = await scope.Groups
            .ResumeKeyAsync(stream, request.Group, request.Key, cancellationToken)
            .ConfigureAwait(false);
        return RequireGroup(exists, stream, request.Group);
    }

    public async Task<ChangeCount> DeleteBacklogAsync(KeyRequest request, CancellationToken cancellationToken)
    {
        var scope = await ReadScopeAsync(cancellationToken).ConfigureAwait(false);
        var stream = scope.RequireStream(request.Stream);
        var count = await scope.Groups
            .DeleteBacklogAsync(stream, request.Group, request.Key, cancellationToken)
            .ConfigureAwait(false);
        return new ChangeCount(count);
    }

    public async Task<ChangeCount> RetryAsync(RetryRequest request, CancellationToken cancellationToken)
    {
        var scope = await ReadScopeAsync(cancellationToken).ConfigureAwait(false);
        var stream = scope.RequireStream(request.Stream);
        var notFound = $"The event is no longer pending in the group '{request.Group}'.";

        var location = await scope.DeadLetters.LocateAsync(stream, request.Id, cancellationToken).ConfigureAwait(false);
        if (location is not { } entry)
        {
            throw PageProblem.NotFound(notFound);
        }

        var isPending = await scope.Browser
            .RetryAsync(entry.Part, request.Group, entry.EntryId, cancellationToken)
            .ConfigureAwait(false);
        return RequireFound(isPending, notFound);
    }

    public Task<ChangeCount> RunTimerAsync(TimerRequest request, CancellationToken cancellationToken)
        => ChangeTimerAsync(request, cancel: false, cancellationToken);

    public Task<ChangeCount> CancelTimerAsync(TimerRequest request, CancellationToken cancellationToken)
        => ChangeTimerAsync(request, cancel: true, cancellationToken);

    public async Task<ChangeCount> RunJobAsync(JobRequest request, CancellationToken cancellationToken)
    {
        var scope = await ReadScopeAsync(cancellationToken).ConfigureAwait(false);
        var exists = await scope.Jobs
            .RunNowAsync(request.Name, request.Argument, cancellationToken)
            .ConfigureAwait(false);
        return RequireJob(exists, request);
    }

    public async Task<ChangeCount> PauseJobAsync(JobRequest request, CancellationToken cancellationToken)
    {
        var scope = await ReadScopeAsync(cancellationToken).ConfigureAwait(false);
        var exists = await scope.Jobs
            .PauseAsync(request.Name, request.Argument, cancellationToken)
            .ConfigureAwait(false);
        return RequireJob(exists, request);
    }

    public async Task<ChangeCount> ResumeJobAsync(JobRequest request, CancellationToken cancellationToken)
    {
        var scope = await ReadScopeAsync(cancellationToken).ConfigureAwait(false);
        var exists = await scope.Jobs
            .ResumeAsync(request.Name, request.Argument, cancellationToken)
            .ConfigureAwait(false);
        return RequireJob(exists, request);
    }

    public async Task<ChangeCount> CancelJobAsync(JobRequest request, CancellationToken cancellationToken)
    {
        var scope = await ReadScopeAsync(cancellationToken).ConfigureAwait(false);
        var exists = await scope.Jobs
            .ChangeAsync(request.Name, request.Argument, Cancel, cancellationToken)
            .ConfigureAwait(false);
        return RequireJob(exists, request);

        void Cancel(RecurringJobState state, DateTimeOffset now)
        {
            if (request.Occurrence is not null && request.Occurrence != state.Open?.Occurrence)
            {
                throw PageProblem.Conflict("That run has already ended, so nothing was cancelled.");
            }

            state.Cancel(now);
        }
    }

    public async Task<ChangeCount> ForgetServiceAsync(ServiceRequest request, CancellationToken cancellationToken)
    {
        var count = await root.Value.Redis.Instances.ForgetAsync(request.Name, cancellationToken).ConfigureAwait(false);
        return RequireFound(count > 0, $"The service '{request.Name}' has no stopped instance.");
    }

    public async Task<ChangeCount> RequeueDeadLetterAsync(RequeueRequest request, CancellationToken cancellationToken)
    {
        var scope = await ReadScopeAsync(cancellationToken).ConfigureAwait(false);
        var stream = scope.RequireStream(request.Stream);
        var exists = await TryRequeueAsync(scope.DeadLetters, request, cancellationToken).ConfigureAwait(false);
        return RequireDeadLetter(exists, stream, request.Id);
    }

    public async Task<ChangeCount> DeleteDeadLetterAsync(DeadLetterRequest request, CancellationToken cancellationToken)
    {
        var scope = await ReadScopeAsync(cancellationToken).ConfigureAwait(false);
        var stream = scope.RequireStream(request.Stream);
        var exists = await scope.DeadLetters.DeleteAsync(stream, request.Id, cancellationToken).ConfigureAwait(false);
        return RequireDeadLetter(exists, stream, request.Id);
    }

    public async Task<DeadLetterBatch> RequeueDeadLettersAsync(
        DeadLetterBatchRequest request,
        CancellationToken cancellationToken)
    {
        var scope = await ReadScopeAsync(cancellationToken).ConfigureAwait(false);
        var stream = scope.RequireStream(request.Stream);
        return await scope.DeadLetters
            .RequeueAllAsync(stream, CreateFilter(request), request.Cursor, MaxBatch, cancellationToken)
            .ConfigureAwait(false);
    }

    public async Task<DeadLetterBatch> DeleteDeadLettersAsync(
        DeadLetterBatchRequest request,
        CancellationToken cancellationToken)
    {
        var scope = await ReadScopeAsync(cancellationToken).ConfigureAwait(false);
        var stream = scope.RequireStream(request.Stream);
        return await scope.DeadLetters
            .DeleteAllAsync(stream, CreateFilter(request), request.Cursor, MaxBatch, cancellationToken)
            .ConfigureAwait(false);
    }

    /// <summary>Returns the response to an action on one item, or throws if the item does not exist.</summary>
    private static ChangeCount RequireFound(bool exists, string notFoundMessage)
        => exists ? new ChangeCount(1) : throw PageProblem.NotFound(notFoundMessage);

    private static ChangeCount RequireGroup(bool exists, string stream, string group)
        => RequireFound(exists, $"The stream '{stream}' has no group '{group}'.");

    private static ChangeCount RequireDeadLetter(bool exists, string stream, string id)
        => RequireFound(exists, $"The stream '{stream}' has no dead letter '{id}'. Someone may have requeued or deleted it.");

    private static ChangeCount RequireJob(bool exists, JobRequest request)
    {
        var id = RecurringJobState.IdOf(request.Name, request.Argument);
        return RequireFound(exists, $"No service has reported a recurring job '{id}'.");
    }

    private async Task<ChangeCount> ChangeTimerAsync(
        TimerRequest request,
        bool cancel,
        CancellationToken cancellationToken)
    {
        var scope = await ReadScopeAsync(cancellationToken).ConfigureAwait(false);
        var stream = scope.RequireStream(request.Stream);
        var exists = await scope.Groups
            .ChangeTimerAsync(stream, request.Id, request.EventId, cancel, cancellationToken)
            .ConfigureAwait(false);
        return RequireFound(exists, "The timer has already fired, or it was cancelled or replaced.");
    }

    private Task<PageScope> ReadScopeAsync(CancellationToken cancellationToken)
    {
        return PageScope.ReadAsync(root.Value, cancellationToken);
    }

    private DeadLetterFilter CreateFilter(DeadLetterBatchRequest request) => new()
    {
        Groups = request.Group is null ? [] : [request.Group],
        Search = letter => _mask.Matches(StoredEvent.Of(letter), request.Search),
        Until = request.Until,
    };

    private async Task<bool> TryRequeueAsync(
        RedisDeadLetters letters,
        RequeueRequest request,
        CancellationToken cancellationToken)
    {
        var stream = request.Stream;
        var id = request.Id;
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

        return await letters.RequeueAsync(stream, id, changes, cancellationToken).ConfigureAwait(false) is not null;
    }
}
