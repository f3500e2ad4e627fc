using System.Runtime.CompilerServices;

namespace AspireRedis.Coordination.Common;

/// <summary>Rejects options that are out of range when they are set up, and not when they are first used.</summary>
internal static class OptionRange
{
    // .NET timers cannot run for longer than 49 days.
    private static readonly TimeSpan s_maxTime = TimeSpan.FromDays(30);

    // The client stores its timeouts as milliseconds in an int, and some of them are twice as long as the option.
    public static readonly TimeSpan MaxReplyTime = TimeSpan.FromHours(1);

    /// <summary>Checks a duration. Without <paramref name="max"/>, it can be up to 30 days long.</summary>
    /// <inheritdoc cref="Check{T}"/>
    public static void CheckTime(
        TimeSpan value, TimeSpan min, TimeSpan? max = null, [CallerArgumentExpression(nameof(value))] string option = "")
        => Check(value, min, max ?? s_maxTime, option);

    /// <exception cref="ArgumentOutOfRangeException">The value is not a member of its enumeration.</exception>
    public static void CheckDefined<T>(T? value, [CallerArgumentExpression(nameof(value))] string option = "")
        where T : struct, Enum
    {
        if (value is { } known && !Enum.IsDefined(known))
        {
            throw new ArgumentOutOfRangeException(option, value, $"{option} must be one of {string.Join(", ", Enum.GetNames<T>())}.");
        }
    }

    /// <exception cref="ArgumentOutOfRangeException">The value is out of range.</exception>
    public static void Check<T>(T value, T min, T max, [CallerArgumentExpression(nameof(value))] string option = "")
        where T : IComparable<T>
    {
        if (value.CompareTo(min) < 0 || value.CompareTo(max) > 0)
        {
            throw new ArgumentOutOfRangeException(option, value, $"{option} must be between {min} and {max}.");
        }
    }
}
