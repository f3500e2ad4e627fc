using System.Security.Cryptography;
using System.Text;

namespace AspireRedis.Coordination.Queue;

/// <summary>An exception as operators see it. A group stores equal texts only once; see <c>notes.lua</c>.</summary>
internal sealed record FailureText(string Text)
{
    private const int MaxLength = 8_000;
    private const int MaxShortFrames = 10;

    public string Id { get; } = Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(Text)), 0, 6);

    /// <summary>Returns the beginning of an exception's text, with its stack trace.</summary>
    public static FailureText Of(Exception failure) => new(Shorten($"{failure}", MaxLength));

    /// <summary>Returns a text without the message, which may be different for each event.</summary>
    public FailureText WithoutMessage(Type exceptionType)
    {
        var frames = Text.Split('\n').Where(line => line.StartsWith("   at ", StringComparison.Ordinal));
        var lines = frames.Take(MaxShortFrames).Prepend($"{exceptionType}: Many events fail with different messages. The log has this one.");
        return new FailureText(Shorten(string.Join('\n', lines), MaxLength));
    }

    /// <summary>Returns the beginning of a text, without an incomplete character at its end.</summary>
    public static string Shorten(string text, int maxLength)
    {
        var start = text[..Math.Min(text.Length, maxLength)];

        // Lua cannot parse JSON with half a surrogate pair. The round trip replaces it.
        return Encoding.UTF8.GetString(Encoding.UTF8.GetBytes(start));
    }
}
