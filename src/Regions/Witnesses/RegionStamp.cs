using System.Globalization;

namespace AspireRedis.Regions;

/// <summary>
/// A position in the data, which a primary writes with each grant of its write permit. The stamp is replicated and
/// persisted like any other key. Unlike a replication offset, it therefore survives a restart. Immutable.
/// </summary>
/// <param name="Permit">The permit that was granted.</param>
/// <param name="Time">The time in µs by the primary's clock. It increases with each stamp of a region.</param>
/// <param name="RunId">The run ID of the primary's process.</param>
/// <param name="ReplicationId">The primary's replication ID.</param>
/// <param name="IsClosed">Whether a planned switch has ended the writes of this epoch.</param>
internal sealed record RegionStamp(WritePermit Permit, long Time, string RunId, string ReplicationId, bool IsClosed)
{
    /// <summary>Gets the stamp of a server that has no data of any region.</summary>
    public static RegionStamp None { get; } = new(new WritePermit("", 0), 0, "-", "-", IsClosed: false);

    public string Region => Permit.Region;

    public long Epoch => Permit.Epoch;

    /// <summary>Parses a stamp. Returns <see cref="None"/> if the text has another format.</summary>
    public static RegionStamp Parse(string? text)
    {
        if (WritePermit.Parse(text) is { Epoch: > 0 } permit
            && text!.Split(' ') is [_, _, var number, var runId, var replicationId, .. var rest]
            && long.TryParse(number, NumberStyles.None, CultureInfo.InvariantCulture, out var time))
        {
            return new RegionStamp(permit, time, runId, replicationId, IsClosed: rest is ["closed"]);
        }

        return None;
    }

    public bool IsBefore(RegionStamp other) => (Epoch, Time).CompareTo((other.Epoch, other.Time)) < 0;

    /// <summary>Returns the stamp as the witnesses store it.</summary>
    public override string ToString()
        => Epoch == 0 ? "- 0 0" : string.Create(CultureInfo.InvariantCulture, $"{Permit} {Time} - -");
}
