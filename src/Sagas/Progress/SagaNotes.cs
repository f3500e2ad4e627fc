namespace AspireRedis.Coordination;

/// <summary>Keeps the library's words in the timeline of a saga apart from those of the application.</summary>
/// <remarks>All releases store an entry as one text, and rewrite each other's entries. So the separator is a stored format.</remarks>
internal static class SagaNotes
{
    /// <summary>The reason for the undo after an operator's abort. It is stored.</summary>
    public const string Aborted = "An operator has aborted the saga.";

    /// <summary>The reason for the undo after an operator's cancellation. It is stored.</summary>
    public const string Cancelled = "An operator has cancelled the saga.";

    private const string Separator = ": ";

    public static bool IsOwnReason(string? reason) => reason is Aborted or Cancelled;

    /// <summary>Returns the text of an entry that quotes the application or an exception.</summary>
    public static string Quoting(string heading, string? quote) => heading + Separator + quote;

    /// <summary>Replaces the quote in the text of an entry, if it has one.</summary>
    public static string ReplaceQuote(string text, Func<string, string> replace)
        => text.Split(Separator, 2) is [var heading, var quote] ? Quoting(heading, replace(quote)) : text;
}
