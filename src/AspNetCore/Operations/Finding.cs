namespace AspireRedis.AspNetCore.Operations;

/// <summary>A problem that the overview lists.</summary>
/// <param name="IsSevere">true if work is stuck or cannot be seen; false for a warning.</param>
/// <param name="Text">The description.</param>
/// <param name="View">The view of the page that has the details.</param>
/// <param name="Parameters">An object whose properties select what the view shows; null for none.</param>
internal sealed record Finding(bool IsSevere, string Text, string View, object? Parameters = null)
{
    public static Finding Severe(string text, string view, object? parameters = null) => new(IsSevere: true, text, view, parameters);

    public static Finding Warning(string text, string view, object? parameters = null) => new(IsSevere: false, text, view, parameters);

    /// <summary>Returns a number with its noun, such as "1 event" or "1,200 events".</summary>
    public static string Count(long number, string noun)
        => FormattableString.Invariant($"{number:N0} {noun}{(number == 1 ? "" : "s")}");
}
