using System.Buffers.Binary;
using System.Security.Cryptography;
using System.Text;
using System.Text.RegularExpressions;
using Cronos;

namespace AspireRedis.Coordination;

/// <summary>Calculates the occurrences of a cron expression in a time zone. Immutable.</summary>
/// <remarks>
/// Cronos sees only wall-clock times. Its own handling of zones relies on <see cref="TimeZoneInfo.IsInvalidTime"/> and
/// <see cref="TimeZoneInfo.IsAmbiguousTime(DateTime)"/>. For Dublin and Casablanca, version 0.13 then skips an hour, or
/// returns a next occurrence that is in the past. This class needs only UTC offsets.
/// </remarks>
internal sealed partial class CronSchedule
{
    private readonly bool _isInterval;
    private readonly CronExpression _cron;
    private readonly TimeZoneInfo _zone;

    /// <param name="cron">The cron expression.</param>
    /// <param name="timeZone">The id of the time zone.</param>
    /// <param name="jobId">
    /// The text that selects the values for <c>H</c>, so that all instances select the same ones.
    /// </param>
    /// <exception cref="ArgumentException">The expression is empty, or the time zone is unknown.</exception>
    /// <exception cref="FormatException">The expression is invalid.</exception>
    public CronSchedule(string cron, string timeZone, string jobId)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(cron);

        var fields = FieldsOf(cron);
        _isInterval = IsInterval(fields);
        _cron = Parse(cron.Trim(), fields.Length, jobId);
        if (!TimeZoneInfo.TryFindSystemTimeZoneById(timeZone, out var zone))
        {
            throw new ArgumentException(DescribeUnknownZone(timeZone), nameof(timeZone));
        }

        _zone = zone;
    }

    public static string DescribeUnknownZone(string timeZone)
        => $"This system has no time zone '{timeZone}'. Use an id such as Europe/Berlin. "
            + "Linux needs the package tzdata for it, and on Windows, InvariantGlobalization must be off.";

    /// <summary>Checks a schedule that is declared or set. Unlike a stored one, it must mean the same in other tools.</summary>
    /// <exception cref="ArgumentException">The expression is empty, or the time zone is unknown.</exception>
    /// <exception cref="FormatException">The expression is invalid or ambiguous.</exception>
    public static void Check(string cron, string timeZone)
    {
        ArgumentException.ThrowIfNullOrWhiteSpace(cron);
        if (FindAmbiguity(FieldsOf(cron)) is { } ambiguity)
        {
            throw new FormatException($"The cron expression '{cron}' {ambiguity}");
        }

        _ = new CronSchedule(cron, timeZone, jobId: "");
    }

    public DateTimeOffset InZone(DateTimeOffset time) => TimeZoneInfo.ConvertTime(time, _zone);

    /// <summary>Returns the first occurrence after a time; null if there is none.</summary>
    /// <remarks>
    /// A time that the clock skips occurs right after the change. A repeated time occurs twice only for an interval.
    /// </remarks>
    public DateTimeOffset? Next(DateTimeOffset after)
    {
        var now = after.UtcDateTime;
        var offset = _zone.GetUtcOffset(after);
        var next = NextByWallClock(now, offset);
        var repeated = NextAfterClockGoesBack(now, offset);
        if (repeated < next)
        {
            next = repeated;
        }

        return next is null ? null : InZone(next.Value);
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
            if (Next(middle) <= until)
            {
                after = middle;
            }
            else
            {
                after = next;
                until = middle;
            }
        }

        return latest;
    }

    private static string[] FieldsOf(string cron) => cron.Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries);

    private static string? FindAmbiguity(string[] fields)
    {
        const string WithoutYear = "Leave out the year, and write weekdays as names: '0 2 * * MON', or '0 0 2 * * MON' with seconds.";
        if (fields.Length == 7)
        {
            return $"has seven fields. {WithoutYear}";
        }

        if (fields.Length is not (5 or 6))
        {
            return null;
        }

        // In EventBridge, the sixth field is the year. Here, the first one would be the second, so its ? would be an hour or a month.
        if (fields.AsSpan(..^3).Contains("?") || fields[^2] == "?")
        {
            return $"has '?' in a field that is not a day. With six fields, the first is the second. {WithoutYear}";
        }

        if (fields[^3] is not ("*" or "?") && fields[^1] is not ("*" or "?"))
        {
            return "has both a day of the month and a day of the week. Some tools run it when either matches, and others when both do. "
                + "Use * for one of them, as in '0 2 13 * *', '0 2 * * FRI', or '0 2 * * FRI#1' for the first Friday.";
        }

        // Six fields and a ? are the form of Quartz.
        if (fields.Length == 6 && fields.Contains("?") && NumberedWeekday().IsMatch(fields[^1]))
        {
            return "has a weekday as a number. Quartz counts Sunday as 1, but other tools as 0. "
                + "Write its name, as in '0 0 2 ? * MON-FRI', or '0 0 2 ? * FRI#1' for the first Friday.";
        }

        return null;
    }

    // A number after # or / is not a weekday.
    [GeneratedRegex("(^|[,(-])[0-9]")]
    private static partial Regex NumberedWeekday();

    private static bool IsInterval(string[] fields)
    {
        if (fields.Length == 1)
        {
            return fields[0].ToUpperInvariant() is "@HOURLY" or "@EVERY_MINUTE" or "@EVERY_SECOND";
        }

        var timeFields = fields.SkipLast(3);
        return timeFields.Any(field => field.AsSpan().ContainsAny("*?-/"));
    }

    private static CronExpression Parse(string cron, int fieldCount, string jobId)
    {
        if (fieldCount == 1)
        {
            // With a seed, Cronos would also move macros such as @daily to a random time.
            return CronExpression.Parse(cron);
        }

        var format = fieldCount == 6 ? CronFormat.IncludeSeconds : CronFormat.Standard;
        var hash = SHA256.HashData(Encoding.UTF8.GetBytes(jobId));
        var seed = BinaryPrimitives.ReadInt32LittleEndian(hash);
        return CronExpression.Parse(cron, format, seed);
    }

    private DateTime? NextByWallClock(DateTime now, TimeSpan offset)
    {
        var candidate = _cron.GetNextOccurrence(now + offset);
        while (candidate is { } wall)
        {
            var first = FirstInstantOf(wall);
            if (first > now)
            {
                return first;
            }

            // The clock has gone back, and shows this time for the second time.
            if (_isInterval)
            {
                return wall - offset;
            }

            candidate = _cron.GetNextOccurrence(wall);
        }

        return null;
    }

    /// <summary>
    /// If the clock is about to go back, returns the first occurrence of an interval after that change.
    /// </summary>
    private DateTime? NextAfterClockGoesBack(DateTime now, TimeSpan offset)
    {
        var laterOffset = _zone.GetUtcOffset(now.AddDays(1));
        if (!_isInterval || laterOffset >= offset)
        {
            return null;
        }

        var wallAfterChange = FindClockChangeAfter(now) + laterOffset;
        return _cron.GetNextOccurrence(wallAfterChange, inclusive: true) - laterOffset;
    }

    /// <summary>Returns the UTC time at which the clock first shows or passes a wall-clock time.</summary>
    private DateTime FirstInstantOf(DateTime wall)
    {
        var offsetBefore = _zone.GetUtcOffset(wall.AddDays(-1));
        if (_zone.GetUtcOffset(wall - offsetBefore) == offsetBefore)
        {
            return wall - offsetBefore;
        }

        var offsetAfter = _zone.GetUtcOffset(wall.AddDays(1));
        if (_zone.GetUtcOffset(wall - offsetAfter) == offsetAfter)
        {
            return wall - offsetAfter;
        }

        // The clock skips this time.
        return FindClockChangeAfter(wall - offsetAfter);
    }

    /// <summary>
    /// Returns the next change of the offset, which the caller knows to be within a day. Offsets change at full
    /// minutes.
    /// </summary>
    private DateTime FindClockChangeAfter(DateTime utc)
    {
        var offset = _zone.GetUtcOffset(utc);
        var fullMinute = utc.AddTicks(-(utc.Ticks % TimeSpan.TicksPerMinute));
        return Enumerable.Range(1, 24 * 60)
            .Select(minutes => fullMinute.AddMinutes(minutes))
            .First(time => _zone.GetUtcOffset(time) != offset);
    }
}
