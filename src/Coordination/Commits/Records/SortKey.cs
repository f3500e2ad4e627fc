using System.Globalization;

namespace AspireRedis.Coordination;

/// <summary>Converts sort keys to the scores of a sorted set. The scores are a stored format.</summary>
internal static class SortKey
{
    public static bool IsSupported(Type type)
    {
        var isNumber = Type.GetTypeCode(type) is TypeCode.Boolean or (>= TypeCode.SByte and <= TypeCode.Decimal);
        var isInstant = type == typeof(DateTimeOffset) || type == typeof(DateTime);
        return isNumber || isInstant || type == typeof(DateOnly) || type == typeof(TimeOnly) || type == typeof(TimeSpan);
    }

    public static double ScoreOf(object key) => key switch
    {
        DateTimeOffset time => time.ToUnixTimeMilliseconds(),
        DateTime time => (time - DateTime.UnixEpoch).TotalMilliseconds,
        DateOnly date => date.DayNumber,
        TimeOnly time => time.Ticks,
        TimeSpan duration => duration.Ticks,
        _ => Convert.ToDouble(key, CultureInfo.InvariantCulture),
    };

    /// <summary>Returns whether an earlier time can have the same score, so that only its record shows which one is first.</summary>
    public static bool SharesScoreWithLowerKeys(object key) => key switch
    {
        DateTimeOffset time => time.UtcTicks % TimeSpan.TicksPerMillisecond != 0,

        // The last tick of a day is rounded to the next midnight.
        DateTime => true,
        _ => false,
    };
}
