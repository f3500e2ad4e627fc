using System.Text.Json;
using AspireRedis.Coordination;
using AspireRedis.Coordination.Queue;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Converts between the entries of an inbox and its rows, which are a stored format.</summary>
/// <remarks>
/// The <see cref="InboxMark.HandledAt"/> of a request's row is the time when it expires. So no cleanup deletes it early,
/// whatever its release and its <see cref="OutboxOptions.InboxRetentionPeriod"/>.
/// </remarks>
internal static class InboxRows
{
    /// <summary>The beginning of the <see cref="InboxMark.Result"/> of each request.</summary>
    /// <remarks>
    /// <see cref="InboxCleaner"/> reads each old result as that of a step, also in earlier releases, and deletes it unless the
    /// saga under its key needs it. Every Redis user may read this key, and it never exists.
    /// </remarks>
    public const string RequestPrefix = """{"key":"redis:no-saga",""";

    public static Guid IdOf(InboxKey key) => InboxMark.IdOf(key.Id, key.IsGivingUp);

    public static InboxMark Create(InboxKey key, Guid commitId, string? result, long now)
    {
        if (key.RetentionPeriod is not { } period)
        {
            return new InboxMark { Id = IdOf(key), CommitId = commitId, HandledAt = now, Result = result };
        }

        return new InboxMark
        {
            Id = IdOf(key),
            CommitId = commitId,
            HandledAt = now + (long)period.TotalMilliseconds,
            Result = $$"""{{RequestPrefix}}"request":{{result ?? "null"}}}""",
        };
    }

    public static InboxEntry Read(InboxKey key, InboxMark row, long now)
    {
        if (key.RetentionPeriod is null)
        {
            return new InboxEntry(row.CommitId, row.Result, TimeSpan.Zero);
        }

        var timeToLive = TimeSpan.FromMilliseconds(row.HandledAt - now);
        using var result = JsonDocument.Parse(row.Result!);
        var request = result.RootElement.GetProperty("request");
        var hasResponse = request.ValueKind != JsonValueKind.Null && timeToLive > TimeSpan.Zero;
        return new InboxEntry(row.CommitId, hasResponse ? request.GetRawText() : null, timeToLive);
    }
}
