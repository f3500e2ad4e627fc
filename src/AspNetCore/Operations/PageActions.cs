using AspireRedis.Coordination;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.AspNetCore.Operations;

internal sealed record GroupRequest(string Stream, string Group);

internal sealed record JobRequest(string Name, string? Argument = null);

/// <summary>Selects one dead letter by its id or, for the actions that end with <c>-all</c>, by a group and a search.</summary>
internal sealed record DeadLetterRequest(
    string Stream, string? Id = null, IReadOnlyDictionary<string, string?>? Changes = null, string? Group = null, string? Search = null,
    string? Cursor = null, bool IsConfirmed = false);

/// <summary>Makes the changes that operators request. Repeating a request is safe, except that it can run a job again.</summary>
internal sealed class PageActions(IServiceProvider services, OperatorPageOptions options)
{
    private const int MaxBatch = 500;

    private readonly FieldMask _mask = new(options.HiddenFields);

    private RedisDeadLetters Letters => ActivatorUtilities.CreateInstance<RedisDeadLetters>(services);

    public async Task<object> ChangeGroupAsync(string action, GroupRequest request, CancellationToken cancellationToken)
    {
        var (groups, stream) = (services.GetRequiredService<IConsumerGroups>(), PageQueries.KnownStream(services, request.Stream));
        return One(await (action switch
        {
            "pause" => groups.PauseAsync(stream, request.Group, cancellationToken),
            "resume" => groups.ResumeAsync(stream, request.Group, cancellationToken),
            _ => throw PageProblem.NotFound("The action must be pause or resume."),
        }).ConfigureAwait(false), $"The stream '{stream}' has no group '{request.Group}'.");
    }

    public async Task<object> ChangeJobAsync(string action, JobRequest request, CancellationToken cancellationToken)
    {
        var jobs = services.GetRequiredService<IRecurringJobs>();
        return One(await (action switch
        {
            "run" => jobs.RunNowAsync(request.Name, request.Argument, cancellationToken),
            "cancel" => jobs.CancelAsync(request.Name, request.Argument, cancellationToken),
            "pause" => jobs.PauseAsync(request.Name, request.Argument, cancellationToken),
            "resume" => jobs.ResumeAsync(request.Name, request.Argument, cancellationToken),
            _ => throw PageProblem.NotFound("The action must be run, cancel, pause or resume."),
        }).ConfigureAwait(false), $"This service has no recurring job '{RecurringJobState.IdOf(request.Name, request.Argument)}'.");
    }

    public async Task<object> ChangeDeadLettersAsync(string action, DeadLetterRequest request, CancellationToken cancellationToken)
    {
        var stream = PageQueries.KnownStream(services, request.Stream);
        var missing = $"The stream '{stream}' has no dead letter '{request.Id}'. Someone may have requeued or deleted it.";
        var filter = new DeadLetterFilter
        {
            Groups = request.Group is null ? [] : [request.Group], Search = letter => _mask.Matches(StoredEvent.Of(letter), request.Search),
        };
        return (action, request) switch
        {
            ("requeue", { Id: { } id, Group: null, Search: null })
                => One(await RequeueAsync(stream, id, request, cancellationToken).ConfigureAwait(false), missing),
            ("delete", { Id: { } id, Group: null, Search: null, Changes: null })
                => One(await Letters.DeleteAsync(stream, id, cancellationToken).ConfigureAwait(false), missing),
            ("requeue-all", { Id: null, Changes: null })
                => await Letters.RequeueAllAsync(stream, filter, request.Cursor, MaxBatch, cancellationToken).ConfigureAwait(false),
            ("delete-all", { Id: null, Changes: null })
                => await Letters.DeleteAllAsync(stream, filter, request.Cursor, MaxBatch, cancellationToken).ConfigureAwait(false),
            _ => throw new ArgumentException("Use requeue or delete with an 'id', or requeue-all or delete-all without one."),
        };
    }

    private static object One(bool exists, string missing) => exists ? new { Count = 1 } : throw PageProblem.NotFound(missing);

    private async Task<bool> RequeueAsync(string stream, string id, DeadLetterRequest request, CancellationToken cancellationToken)
    {
        if (request.Changes is not { } changes)
        {
            return await Letters.RequeueAsync(stream, id, cancellationToken).ConfigureAwait(false) is not null;
        }
        if (await Letters.FindAsync(stream, id, cancellationToken).ConfigureAwait(false) is not { } letter)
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
        if (needsWarning && await Letters.HasNamedWriteAsync(stream, id, cancellationToken).ConfigureAwait(false))
        {
            throw new PageProblem(StatusCodes.Status409Conflict, "The handler may already have made a named write with the old values. "
                + "It will not repeat that write, so only the rest of the handler would use your changes.");
        }
        return await Letters.RequeueAsync(stream, id, changes, cancellationToken).ConfigureAwait(false) is not null;
    }
}
