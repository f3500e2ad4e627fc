namespace AspireRedis.Coordination.Queue;

/// <summary>Formats exceptions for operators.</summary>
internal static class FailureText
{
    /// <summary>Returns the beginning of an exception's text with its stack trace; empty for null.</summary>
    public static string Describe(Exception? failure, int maxLength)
    {
        var text = failure?.ToString() ?? "";
        return text[..Math.Min(text.Length, maxLength)];
    }
}
