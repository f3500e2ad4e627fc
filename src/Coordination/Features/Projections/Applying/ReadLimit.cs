namespace AspireRedis.Coordination;

/// <summary>The amount of events that one read may return.</summary>
/// <param name="Events">The maximum number of events.</param>
/// <param name="Bytes">Their maximum total size.</param>
/// <param name="MinEvents">The number of events that the read returns even if they do not fit.</param>
internal sealed record ReadLimit(int Events, int Bytes, int MinEvents = 0)
{
    /// <summary>Returns the share of one among several records.</summary>
    public ReadLimit DivideBy(int records) => this with { Events = Math.Max(1, Events / records), Bytes = Bytes / records };
}
