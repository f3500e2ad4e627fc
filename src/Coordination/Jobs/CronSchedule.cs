using System.Buffers.Binary;
using System.Security.Cryptography;
using System.Text;
using Cronos;

namespace AspireRedis.Coordination;

/// <summary>Calculates the occurrences of a cron expression in a time zone. Immutable.</summary>
/// <remarks>
/// Cronos sees only wall-clock times. Its own handling of zones relies on <see cref="TimeZoneInfo.IsInvalidTime"/> and
/// <see cref="TimeZoneInfo.IsAmbiguousTime(DateTime)"/>. For Dublin and Casablanca, version 0.13 then skips an hour, or returns a next
/// occurrence that is in the past. This class needs only UTC offsets.
/// </remarks>
internal sealed class CronSchedule
{
    private readonly bool _isInterval;
    private readonly CronExpression _cron;
    private readonly TimeZoneInfo _zone;

    /// <param name="cron">The cron expression.</param>
    /// <param name="timeZone">The id of the time zone.</param>
    /// <param name="jobId">The text that selects the values for <c>H</c>, so that all instances select the same ones.</param>
    /// <exception cref="ArgumentException">The expression is empty, or the time zone is unknown.</exception>
    /// <exception cref="FormatException">The expression is invalid.</exception>
    public CronSchedule(string cron, string timeZone, string jobId)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(cron);
        var fields = cron.Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries);
        _isInterval = fields is [var macro] ? macro.ToUpperInvariant() is "@HOURLY" or "@EVERY_MINUTE" or "@EVERY_SECOND"
            : fields.SkipLast(3).Any(field => field.AsSpan().ContainsAny("*?-/"));
        // With a seed, Cronos would also move macros such as @daily to a random time.
        _cron = fields.Length == 1 ? CronExpression.Parse(cron) : CronExpression.Parse(
            cron, fields.Length == 6 ? CronFormat.IncludeSeconds : CronFormat.Standard,
            BinaryPrimitives.ReadInt32LittleEndian(SHA256.HashData(Encoding.UTF8.GetBytes(jobId))));
        _zone = TimeZoneInfo.TryFindSystemTimeZoneById(timeZone, out var zone) ? zone
            : throw new ArgumentException($"This system has no time zone '{timeZone}'. Use an id such as Europe/Berlin.", nameof(timeZone));
    }

    public DateTimeOffset InZone(DateTimeOffset time) => TimeZoneInfo.ConvertTime(time, _zone);

    /// <summary>Returns the first occurrence after a time; null if there is none.</summary>
    /// <remarks>A time that the clock skips occurs right after the change. A repeated time occurs twice only for an interval.</remarks>
    public DateTimeOffset? Next(DateTimeOffset after)
    {
        var (now, offset, next) = (after.UtcDateTime, _zone.GetUtcOffset(after), (DateTime?)null);
        for (var wall = _cron.GetNextOccurrence(now + offset); wall is { } time && next is null; wall = _cron.GetNextOccurrence(time))
        {
            next = FirstInstantOf(time) is var first && first > now ? first : _isInterval ? time - offset : null;
        }
        // The clock is about to go back, so an earlier wall-clock time can come next.
        var later = _zone.GetUtcOffset(now.AddDays(1));
        var repeated = _isInterval && later < offset ? _cron.GetNextOccurrence(ChangeAfter(now) + later, inclusive: true) - later : null;
        return (repeated < next ? repeated : next) is { } found ? InZone(found) : null;
    }

    /// <summary>Returns the last occurrence after one time and not after another; null if there is none.</summary>
    /// <remarks>Uses a binary search, because millions of occurrences can lie in between.</remarks>
    public DateTimeOffset? Latest(DateTimeOffset after, DateTimeOffset until)
    {
        DateTimeOffset? latest = null;
        while (Next(after) is { } next && next <= until)
        {
            latest = next;
            var middle = next + ((until - next) / 2);
            (after, until) = Next(middle) <= until ? (middle, until) : (next, middle);
        }
        return latest;
    }

    /// <summary>Returns the UTC time at which the clock first shows or passes a wall-clock time.</summary>
    private DateTime FirstInstantOf(DateTime wall)
    {
        var (before, after) = (_zone.GetUtcOffset(wall.AddDays(-1)), _zone.GetUtcOffset(wall.AddDays(1)));
        return _zone.GetUtcOffset(wall - before) == before ? wall - before
            : _zone.GetUtcOffset(wall - after) == after ? wall - after : ChangeAfter(wall - after);
    }

    /// <summary>Returns the next change of the offset, which the caller knows to be within a day. Offsets change at full minutes.</summary>
    private DateTime ChangeAfter(DateTime utc) => Enumerable.Range(1, 24 * 60)
        .Select(minutes => utc.AddTicks(-(utc.Ticks % TimeSpan.TicksPerMinute)).AddMinutes(minutes))
        .First(time => _zone.GetUtcOffset(time) != _zone.GetUtcOffset(utc));
}
