using System.Data;
using System.Text;
using System.Text.Json;
using AspireRedis.Coordination.Common;
using AspireRedis.Coordination.Queue;
using Microsoft.AspNetCore.Http;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>The entry of an idempotency key in the SQL inboxes, for one attempt of a request.</summary>
/// <remarks>
/// The entry decides whether the request has ended in SQL. Redis has only a copy, which a crash or a failover can lose.
/// An attempt that ends elsewhere first closes the entry, so that no attempt that is already running can commit in SQL.
/// A later attempt may replace the closed entry, if it still holds the claim after reading it.
/// </remarks>
/// <param name="inbox">The inboxes.</param>
/// <param name="id">The id of the entry.</param>
/// <param name="claim">The claim on the key; null if the request has no key.</param>
/// <param name="retentionPeriod">How long a response is stored.</param>
internal sealed class SqlKey(IRequestInbox inbox, string id, KeyClaim? claim, TimeSpan retentionPeriod)
{
    private static readonly TimeSpan s_firstSearchTimeout = TimeSpan.FromSeconds(2);

    private List<Guid> _replaceable = [];

    /// <summary>Returns the entry for a request without a key. It only lets the commit recognize itself after a lost reply.</summary>
    public static SqlKey OfKeyless(IRequestInbox inbox, string requestId)
        => new(inbox, $"request:{requestId}", claim: null, TimeSpan.FromHours(1));

    /// <summary>Looks for the commit of an earlier attempt.</summary>
    /// <returns>null if the endpoint must run; otherwise, the response to send.</returns>
    /// <exception cref="InboxUnavailableException">The request is a repetition, and an inbox cannot be read.</exception>
    public async Task<IResult?> FindResponseAsync()
    {
        if (claim is null)
        {
            return null;
        }

        var entries = await FindEntriesAsync(claim.IsFirstAttempt).ConfigureAwait(false);
        if (entries.Find(entry => entry.HasResponse) is { } committed)
        {
            return Replay(committed);
        }

        // The attempt that has closed the entry may be a later one, whose refusal must stay true.
        if (entries.Count > 0 && !await claim.IsHeldAsync().ConfigureAwait(false))
        {
            return IdempotencyProblems.Interrupted;
        }

        _replaceable = entries.ConvertAll(entry => entry.CommitId);
        return null;
    }

    /// <summary>Keeps all running attempts from committing in SQL.</summary>
    /// <returns>The response of an attempt that has already committed; null if there is none.</returns>
    /// <exception cref="InboxUnavailableException">An inbox cannot be written.</exception>
    public async Task<IResult?> CloseAsync()
    {
        if (claim is null)
        {
            return null;
        }

        if (await inbox.CloseAsync(id).ConfigureAwait(false) is { } committed)
        {
            return Replay(committed);
        }

        claim.MustBeHeld = true;
        return null;
    }

    /// <summary>Makes the final commit. Returns the response to send, which may be that of another attempt.</summary>
    public async Task<IResult> CommitAsync(
        object database,
        IsolationLevel? level,
        Func<Task> changeAsync,
        Func<Task<StoredResponse>> renderAsync,
        CancellationToken cancellationToken)
    {
        StoredRequest? own = null;
        string? ownText = null;
        var commit = new RequestCommit(database, level, changeAsync, EncodeAsync)
        {
            Id = id,
            RetentionPeriod = retentionPeriod,
            Replaced = _replaceable,
        };
        var entry = await inbox.CommitAsync(commit, cancellationToken).ConfigureAwait(false);

        // Only the response of this run still has its cookies.
        if (own is not null && entry.CommitId == commit.CommitId && entry.Request == ownText)
        {
            claim?.Adopt(own, entry.TimeToLive);
            return own.Response!;
        }

        return entry.HasResponse ? Replay(entry) : IdempotencyProblems.Interrupted;

        async Task<string> EncodeAsync()
        {
            var request = claim?.Request ?? new StoredRequest(Id: "", Fingerprint: "", Host: "");
            own = request with { Response = await renderAsync().ConfigureAwait(false) };
            ownText = Encoding.UTF8.GetString(own.ToJson());
            return ownText;
        }
    }

    private async Task<List<RequestEntry>> FindEntriesAsync(bool isFirstAttempt)
    {
        if (!isFirstAttempt)
        {
            return await inbox.FindAsync(id, CancellationToken.None).ConfigureAwait(false);
        }

        using var timeout = new CancellationTokenSource(s_firstSearchTimeout);
        try
        {
            return await inbox.FindAsync(id, timeout.Token).Observed().WaitAsync(timeout.Token).ConfigureAwait(false);
        }
        catch (Exception e) when (e is InboxUnavailableException || timeout.IsCancellationRequested)
        {
            // The endpoint may not need the database. If Redis has lost the key, committing or closing still finds the entry.
            return [];
        }
    }

    private IResult Replay(RequestEntry entry)
    {
        var ended = JsonSerializer.Deserialize(entry.Request!, IdempotencyJson.Default.StoredRequest)!;
        if (claim is null)
        {
            return ended.Response!;
        }

        claim.Adopt(ended, entry.TimeToLive);
        return claim.IsOtherRequest(ended) ? IdempotencyProblems.Reused : ended.Response! with { IsReplayed = true };
    }
}
