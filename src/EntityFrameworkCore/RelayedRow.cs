using System.Globalization;
using System.Text;
using AspireRedis.Coordination;

namespace AspireRedis.EntityFrameworkCore;

/// <summary>Identifies a published row in Redis, so that no relay publishes it again before the database has deleted it.</summary>
/// <param name="Id">The id of the row.</param>
/// <param name="Hash">A hash of its content. After a restore or a failover, the database can give the same id to a newer event.</param>
internal readonly record struct RelayedRow(long Id, long Hash)
{
    public static RelayedRow Of(OutboxEvent row)
        => new(row.Id, OutboxEvent.Hash(row.EnqueuedAt.ToString(CultureInfo.InvariantCulture), row.Content));

    /// <summary>Reads the value of <see cref="StreamKeys.RelayedRowsOf"/>.</summary>
    public static HashSet<RelayedRow> ParseAll(ReadOnlyMemory<byte>? value)
    {
        var text = Encoding.ASCII.GetString(value.GetValueOrDefault().Span);
        var numbers = text.Split(' ', StringSplitOptions.RemoveEmptyEntries)
            .Select(number => long.Parse(number, NumberStyles.HexNumber, CultureInfo.InvariantCulture));
        return [.. numbers.Chunk(2).Select(pair => new RelayedRow(pair[0], pair[1]))];
    }

    public static byte[] ToBytes(IEnumerable<RelayedRow> rows)
        => Encoding.ASCII.GetBytes(string.Join(' ', rows.Select(row => $"{row.Id:x} {row.Hash:x}")));
}
