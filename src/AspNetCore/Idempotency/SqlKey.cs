using System.Data;
using System.Text;
using System.Text.Json;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;
using Microsoft.AspNetCore.Http;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>The entry of an idempotency key in SQL, for one attempt of a request.</summary>
/// <remarks>
/// The entry decides whether the request has ended in SQL. Redis has only a copy, which a crash or a failover can lose.
/// An attempt that ends elsewhere first closes the entry, so that no attempt that is already running can commit in SQL.
/// A later attempt may replace the closed entry, if it still holds the claim after reading it.
/// An attempt uses only the inbox that its endpoint names, unless the key in Redis shows that another store may have been used.
/// </remarks>
/// <param name="stores">The store of the endpoint, and the other inboxes of the service.</param>
/// <param name="key">The key of the entry.</param>
/// <param name="claim">The claim on the key; null if the request has no key.</param>
internal sealed class SqlKey(EndpointStores stores, InboxKey key, KeyClaim? claim)
{
    private Guid? _replaceable;

    public EndpointStores Stores => stores;

    /// <summary>Returns the entry for a request without a key. It only lets the commit recognize itself after a lost reply.</summary>
    public static SqlKey OfKeyless(EndpointStores stores, string requestId)
        => new(stores, new InboxKey($"request:{requestId}") { RetentionPeriod = TimeSpan.FromHours(1) }, claim: null);

    /// <summary>Looks for the commit of an earlier attempt, and keeps running attempts from committing in another inbox.</summary>
    /// <returns>null if the endpoint must run; otherwise, the response to send.</returns>
    /// <exception cref="InboxUnavailableException">An inbox that may have the response cannot be used.</exception>
    public async Task<IResult?> FindResponseAsync()
    {
        if (claim is null)
        {
            return null;
        }

        if (claim.MayHaveOtherStore && await LeaveOtherStoresAsync(claim).ConfigureAwait(false) is { } earlier)
        {
            return earlier;
        }

        if (stores.Inbox is null || await stores.Inbox.FindAsync(key, CancellationToken.None).ConfigureAwait(false) is not { } entry)
        {
            return null;
        }

        if (entry.Result is not null)
        {
            return Replay(entry);
        }

        // The attempt that has closed the entry may be a later one, whose refusal must stay true.
        if (!await claim.IsHeldAsync().ConfigureAwait(false))
        {
            return IdempotencyProblems.Interrupted;
        }

        _replaceable = entry.CommitId;
        return null;
    }

    /// <summary>Keeps all running attempts from committing in the endpoint's inbox, if it has one.</summary>
    /// <returns>The response of an attempt that has already committed; null if there is none.</returns>
    /// <exception cref="InboxUnavailableException">The inbox cannot be written.</exception>
    public async Task<IResult?> CloseAsync()
    {
        if (stores.Inbox is null)
        {
            return null;
        }

        var entry = await stores.Inbox.CloseAsync(key).ConfigureAwait(false);
        return entry.Result is null ? null : Replay(entry);
    }

    /// <summary>Makes the final commit. Returns the response to send, which may be that of another attempt.</summary>
    public async Task<IResult> CommitAsync(
        object database,
        IsolationLevel? level,
        Func<Task<object?>> changeAsync,
        Func<object?, Task<StoredResponse>> renderAsync,
        CancellationToken cancellationToken)
    {
        var inbox = stores.RequireInboxOf(database);
        Dictionary<Guid, StoredRequest> runs = [];
        InboxEntry entry;
        try
        {
            var commit = new InboxCommit(database, key, level, RunAsync) { Replaced = _replaceable };
            entry = await inbox.CommitAsync(commit, cancellationToken).ConfigureAwait(false);
        }
        catch (RollbackException rollback)
        {
            return rollback.Response;
        }

        // Only the response of this attempt still has its cookies.
        if (runs.TryGetValue(entry.CommitId, out var own))
        {
            claim?.Adopt(own, entry.TimeToLive);
            return own.Response!;
        }

        return entry.Result is null ? IdempotencyProblems.Interrupted : Replay(entry);

        async Task<string?> RunAsync(IInboxRun run)
        {
            var result = await changeAsync().ConfigureAwait(false);
            var response = await SaveAndRenderAsync(run, result, renderAsync, cancellationToken).ConfigureAwait(false);
            var request = claim?.Request ?? new StoredRequest(Id: "", Fingerprint: "", Host: "");
            var ended = request.EndWith(response);
            runs[run.CommitId] = ended;

            // From here on, the commit may succeed although it throws. The key must then lead the next attempt to this inbox.
            claim?.MustKeepKey = true;
            return Encoding.UTF8.GetString(ended.ToJson());
        }
    }

    /// <summary>Returns the response that a run commits. Throws if an error response must roll the run back.</summary>
    private static async Task<StoredResponse> SaveAndRenderAsync(
        IInboxRun run,
        object? result,
        Func<object?, Task<StoredResponse>> renderAsync,
        CancellationToken cancellationToken)
    {
        var hasLeftChanges = run.HasUnsavedChanges;
        var hasSaved = run.HasSaved;

        // A half-made change may violate a constraint, whose error would hide the real mistake.
        ThrowIfErrorLeavesChanges(ResultRenderer.DeclaredStatusOf(result), hasLeftChanges);

        // The response may contain values that the database generates, so its status is certain only after the save.
        await run.SaveAsync(cancellationToken).ConfigureAwait(false);
        var response = await renderAsync(result).ConfigureAwait(false);
        ThrowIfErrorLeavesChanges(response.Status, hasLeftChanges);
        if (KeyClaim.IsTransient(response.Status) && !hasSaved)
        {
            throw new RollbackException(response);
        }

        return response;
    }

    private static void ThrowIfErrorLeavesChanges(int? status, bool hasLeftChanges)
    {
        if (hasLeftChanges && status >= StatusCodes.Status400BadRequest)
        {
            throw Misuse.Create(
                $"Nothing was committed, because the function passed to CommitAsync returned status {status} and left changes unsaved. "
                + "Before it returns, call SaveChanges to keep these changes, or ChangeTracker.Clear() to drop them.");
        }
    }

    /// <summary>Keeps the attempts that use another store from committing. Returns a response if the endpoint must not run.</summary>
    private async Task<IResult?> LeaveOtherStoresAsync(KeyClaim held)
    {
        if (held.Request.Store == KeyStores.Several && !stores.HasAnyInbox)
        {
            var cause = new InvalidOperationException("An earlier attempt may have committed in SQL, but this service has no inbox.");
            throw new InboxUnavailableException("of an earlier attempt", cause);
        }

        // Only an endpoint that has ended gives up its context, so these inboxes get a new one.
        var keyElsewhere = key with { Scope = null };
        foreach (var inbox in stores.OtherInboxes)
        {
            var entry = await inbox.CloseAsync(keyElsewhere).ConfigureAwait(false);
            if (entry.Result is not null)
            {
                return Replay(entry);
            }
        }

        // The changed key stops an attempt that commits in Redis, so a failover must not lose that change.
        if (stores.Inbox is not null && !await held.IsHeldDurablyAsync().ConfigureAwait(false))
        {
            return IdempotencyProblems.Interrupted;
        }

        return null;
    }

    private IResult Replay(InboxEntry entry)
    {
        var ended = JsonSerializer.Deserialize(entry.Result!, IdempotencyJson.Default.StoredRequest)!;
        if (claim is null)
        {
            return ended.Response!;
        }

        claim.Adopt(ended, entry.TimeToLive);
        return claim.IsOtherRequest(ended) ? IdempotencyProblems.Reused : ended.Response! with { IsReplayed = true };
    }

    /// <summary>Ends a run without a commit, because its response asks the client to try again.</summary>
    private sealed class RollbackException(StoredResponse response) : Exception
    {
        public StoredResponse Response => response;
    }
}
