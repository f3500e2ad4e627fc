namespace AspireRedis.Tool.Doctor.Rules;

/// <summary>Formats sizes and durations.</summary>
internal static class Size
{
    public const long Megabyte = 1024 * 1024;

    public static string Of(long? bytes)
    {
        var megabytes = bytes / (double)Megabyte;
        return megabytes >= 1024 ? $"{megabytes / 1024:0.#} GB" : $"{megabytes:0.#} MB";
    }

    public static string Of(TimeSpan time)
        => time.TotalSeconds >= 1 ? $"{time.TotalSeconds:0.#} s" : $"{time.TotalMilliseconds:0.#} ms";
}
