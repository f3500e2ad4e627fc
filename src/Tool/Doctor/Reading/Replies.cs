namespace AspireRedis.Tool.Doctor.Reading;

/// <summary>Converts Redis replies.</summary>
internal static class Replies
{
    /// <summary>Converts a list of alternating names and values.</summary>
    public static IReadOnlyDictionary<string, object?> Fields(object? reply)
        => Items(reply)
            .Chunk(2)
            .Where(pair => pair.Length == 2)
            .ToDictionary(pair => (string)pair[0]!, pair => pair[1]);

    /// <summary>Converts a list of alternating names and text values.</summary>
    public static IReadOnlyDictionary<string, string> Texts(object? reply)
        => Fields(reply).ToDictionary(f => f.Key, f => f.Value as string ?? "");

    public static object?[] Items(object? reply) => reply as object?[] ?? [];
}
