using System.Globalization;
using System.Text;

namespace AspireRedis.Coordination;

/// <summary>A record as Redis stores it: a header line with the first three parameters, and then the JSON.</summary>
/// <param name="Shape">
/// A checksum of the type's version, properties and indexes in the code that wrote the record. Code that computes the
/// same checksum can read all properties of the record.
/// </param>
/// <param name="Version">The version of the type in the code that wrote the record.</param>
/// <param name="Memberships">The record's index and history metadata, on one line; empty if it has none.</param>
/// <param name="Json">The record.</param>
internal sealed record StoredRecord(string Shape, int Version, string Memberships, ReadOnlyMemory<byte> Json)
{
    public const int ShapeLength = 8;

    /// <summary>Returns the parts of a value; null if the key does not exist.</summary>
    /// <exception cref="InvalidDataException">The value is not a record.</exception>
    public static StoredRecord? Parse(string key, ReadOnlyMemory<byte>? value)
    {
        if (value is not { } bytes)
        {
            return null;
        }

        var end = bytes.Span.IndexOf((byte)'\n');
        var header = bytes.Span[..Math.Max(end, 0)];
        var space = header.IndexOf((byte)' ');
        var shapeAndVersion = space < 0 ? header : header[..space];
        if (shapeAndVersion.Length <= ShapeLength
            || !int.TryParse(shapeAndVersion[ShapeLength..], CultureInfo.InvariantCulture, out var version))
        {
            throw new InvalidDataException($"The key '{key}' does not contain a record of this library.");
        }

        var shape = Encoding.UTF8.GetString(shapeAndVersion[..ShapeLength]);
        var memberships = space < 0 ? "" : Encoding.UTF8.GetString(header[(space + 1)..]);
        return new StoredRecord(shape, version, memberships, bytes[(end + 1)..]);
    }

    public byte[] ToBytes()
    {
        var separator = Memberships.Length == 0 ? "" : " ";
        var header = $"{Shape}{Version}{separator}{Memberships}\n";
        var bytes = new byte[Encoding.UTF8.GetByteCount(header) + Json.Length];
        Json.Span.CopyTo(bytes.AsSpan(Encoding.UTF8.GetBytes(header, bytes)));
        return bytes;
    }
}
