namespace AspireRedis.Coordination.Common;

/// <summary>Tells the lower layers whether the calling code works off a backlog, and so may take Redis above its memory limit.</summary>
internal static class MemoryReserve
{
    private static readonly AsyncLocal<bool> s_isAvailable = new();

    public static bool IsAvailable
    {
        get => s_isAvailable.Value;
        set => s_isAvailable.Value = value;
    }
}
