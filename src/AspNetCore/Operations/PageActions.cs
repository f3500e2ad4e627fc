using AspireRedis.Coordination;

namespace AspireRedis.AspNetCore.Operations;

/// <summary>
/// Makes the changes that operators request. Repeating a request is safe, except that it runs a job again whose requested run has ended.
/// </summary>
internal static class PageActions
{
    private const int MaxBatch = 500;

    public static async Task<object> PauseGroupAsync(PageScope scope, GroupRequest request)
    {
        var stream = scope.RequireStream(request.Stream);
        if (await scope.Groups.DescribeAsync(stream, request.Group, scope.Aborted).ConfigureAwait(false) is { IsExternal: true })
        {
            throw PageProblem.Conflict($"The group '{request.Group}' belongs to another program. To pause it, stop that program.");
        }

        var pausing = scope.Groups.PauseAsync(stream, request.Group, scope.Aborted);
        return await RequireGroupAsync(pausing, stream, request.Group).ConfigureAwait(false);
    }

    public static Task<object> ResumeGroupAsync(PageScope scope, GroupRequest request)
    {
        var stream = scope.RequireStream(request.Stream);
        return RequireGroupAsync(scope.Groups.ResumeAsync(stream, request.Group, scope.Aborted), stream, request.Group);
    }

    public static Task<object> PauseKeyAsync(PageScope scope, KeyRequest request)
    {
        var stream = scope.RequireStream(request.Stream);
        return RequireGroupAsync(scope.Groups.PauseKeyAsync(stream, request.Group, request.Key, scope.Aborted), stream, request.Group);
    }

    public static Task<object> ResumeKeyAsync(PageScope scope, KeyRequest request)
    {
        var stream = scope.RequireStream(request.Stream);
        return RequireGroupAsync(scope.Groups.ResumeKeyAsync(stream, request.Group, request.Key, scope.Aborted), stream, request.Group);
    }

    public static async Task<object> DeleteBacklogAsync(PageScope scope, BacklogRequest request)
    {
        var stream = scope.RequireStream(request.Stream);
        var count = await scope.Groups
            .DeleteBacklogAsync(stream, request.Group, request.Key, request.Until, scope.Aborted)
            .ConfigureAwait(false);
        return new ChangeCount(count);
    }

    public static async Task<object> RetryAsync(PageScope scope, RetryRequest request)
    {
        var stream = scope.RequireStream(request.Stream);
        var notFound = $"The event is no longer pending in the group '{request.Group}'.";

        var location = await scope.DeadLetters.LocateAsync(stream, request.Id, scope.Aborted).ConfigureAwait(false);
        if (location is not { } entry)
        {
            throw PageProblem.NotFound(notFound);
        }

        var isPending = await scope.Browser
            .RetryAsync(entry.Part, request.Group, entry.EntryId, scope.Aborted)
            .ConfigureAwait(false);
        return RequireFound(isPending, notFound);
    }

    public static Task<object> RunTimerAsync(PageScope scope, TimerRequest request)
        => ChangeTimerAsync(scope, request, cancel: false);

    public static Task<object> CancelTimerAsync(PageScope scope, TimerRequest request)
        => ChangeTimerAsync(scope, request, cancel: true);

    public static async Task<object> RunJobAsync(PageScope scope, JobRequest request)
    {
        var isRepeated = false;
        var change = scope.Jobs.ChangeAsync(request.Name, request.Argument, Request, scope.Aborted);
        await RequireJobAsync(scope, change, request).ConfigureAwait(false);
        return new ChangeCount(isRepeated ? 0 : 1);

        void Request(RecurringJobState state, DateTimeOffset now)
        {
            isRepeated = state.RequestedAt is not null || state.Open is { IsRequested: true };
            if (!isRepeated)
            {
                state.RequestedAt = now;
            }
        }
    }

    public static Task<object> PauseJobAsync(PageScope scope, JobRequest request)
        => RequireJobAsync(scope, scope.Jobs.PauseAsync(request.Name, request.Argument, scope.Aborted), request);

    public static Task<object> ResumeJobAsync(PageScope scope, JobRequest request)
        => RequireJobAsync(scope, scope.Jobs.ResumeAsync(request.Name, request.Argument, scope.Aborted), request);

    public static Task<object> CancelJobAsync(PageScope scope, JobRequest request)
    {
        return RequireJobAsync(scope, scope.Jobs.ChangeAsync(request.Name, request.Argument, Cancel, scope.Aborted), request);

        void Cancel(RecurringJobState state, DateTimeOffset now)
        {
            if (request.Occurrence is { } occurrence && occurrence != state.Open?.Occurrence && occurrence != state.RequestedAt)
            {
                throw PageProblem.Conflict("That run has already ended, so nothing was cancelled.");
            }

            state.Cancel(now);
        }
    }

    public static async Task<object> ForgetServiceAsync(PageScope scope, ServiceRequest request)
    {
        var count = await scope.Redis.Instances.ForgetAsync(request.Name, scope.Aborted).ConfigureAwait(false);
        return RequireFound(count > 0, $"The service '{request.Name}' has no stopped instance.");
    }

    public static async Task<object> RequeueDeadLetterAsync(PageScope scope, RequeueRequest request)
    {
        var stream = scope.RequireStream(request.Stream);
        var isConfirmed = request.EvenIfCompensated;
        var letter = await scope.DeadLetters.FindAsync(stream, request.Id, scope.Aborted).ConfigureAwait(false);
        if (letter is { IsCompensated: true } && !isConfirmed)
        {
            throw PageProblem.Conflict(
                $"The give-up handler of the group '{letter.Group}' has run, so the event may be compensated. "
                + "Delete the dead letter. To handle the event anyway, send 'evenIfCompensated': true.");
        }

        if (request.Changes is not { } changes)
        {
            var unchanged = await scope.DeadLetters.RequeueAsync(stream, request.Id, isConfirmed, scope.Aborted).ConfigureAwait(false);
            return RequireDeadLetter(unchanged is not null, stream, request.Id);
        }

        foreach (var (name, newValue) in changes)
        {
            var oldValue = letter?.Fields.GetValueOrDefault(name);
            if (!scope.Mask.MayEdit(name, oldValue ?? "") || !scope.Mask.MayEdit(name, newValue ?? ""))
            {
                throw new ArgumentException(
                    $"The field '{name}' cannot be edited, because it is hidden or identifies the event.");
            }
        }

        var requeued = await scope.DeadLetters.RequeueAsync(stream, request.Id, changes, isConfirmed, scope.Aborted).ConfigureAwait(false);
        return RequireDeadLetter(requeued is not null, stream, request.Id);
    }

    public static async Task<object> DeleteDeadLetterAsync(PageScope scope, DeadLetterRequest request)
    {
        var stream = scope.RequireStream(request.Stream);
        var exists = await scope.DeadLetters.DeleteAsync(stream, request.Id, scope.Aborted).ConfigureAwait(false);
        return RequireDeadLetter(exists, stream, request.Id);
    }

    public static async Task<object> RequeueDeadLettersAsync(PageScope scope, DeadLetterBatchRequest request)
    {
        var stream = scope.RequireStream(request.Stream);
        return await scope.DeadLetters
            .RequeueAllAsync(stream, CreateFilter(scope, request), request.EvenIfCompensated, request.Cursor, MaxBatch, scope.Aborted)
            .ConfigureAwait(false);
    }

    public static async Task<object> DeleteDeadLettersAsync(PageScope scope, DeadLetterBatchRequest request)
    {
        var stream = scope.RequireStream(request.Stream);
        return await scope.DeadLetters
            .DeleteAllAsync(stream, CreateFilter(scope, request), request.Cursor, MaxBatch, scope.Aborted)
            .ConfigureAwait(false);
    }

    public static DeadLetterFilter CreateFilter(PageScope scope, DeadLetterBatchRequest request) => new()
    {
        Groups = request.Group is null ? [] : [request.Group],
        Search = request.Search is null ? null : letter => scope.Mask.Matches(StoredEvent.Of(letter), request.Search),
        Until = request.Until,
    };

    /// <summary>Returns the response to an action on one item, or throws if the item does not exist.</summary>
    private static ChangeCount RequireFound(bool exists, string notFoundMessage)
        => exists ? new ChangeCount(1) : throw PageProblem.NotFound(notFoundMessage);

    private static async Task<object> RequireGroupAsync(Task<bool> change, string stream, string group)
    {
        var exists = await change.ConfigureAwait(false);
        return RequireFound(exists, $"The stream '{stream}' has no group '{group}'.");
    }

    private static ChangeCount RequireDeadLetter(bool exists, string stream, string id)
        => RequireFound(exists, $"The stream '{stream}' has no dead letter '{id}'. Someone may have requeued or deleted it.");

    private static async Task<object> RequireJobAsync(PageScope scope, Task<bool> change, JobRequest request)
    {
        var exists = await change.ConfigureAwait(false);
        var id = RecurringJobState.IdOf(request.Name, request.Argument);
        return exists ? new ChangeCount(1) : throw scope.NotReported($"a recurring job '{id}'");
    }

    private static async Task<object> ChangeTimerAsync(PageScope scope, TimerRequest request, bool cancel)
    {
        var stream = scope.RequireStream(request.Stream);
        if (scope.SagaOf(stream) is { } saga)
        {
            throw PageProblem.Conflict($"This timer belongs to a saga of the type '{saga}'. Retry, skip or cancel that saga instead.");
        }

        var exists = await scope.Groups
            .ChangeTimerAsync(stream, request.Id, request.EventId, cancel, scope.Aborted)
            .ConfigureAwait(false);
        return RequireFound(exists, "The timer has already fired, or it was cancelled or replaced.");
    }
}
