using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Serialization.Metadata;

namespace AspireRedis.Coordination;

/// <summary>Finds out whether a class can no longer read its stored records, or drops a property that they have.</summary>
internal sealed class PropertyRule(RecordType type, ReleaseContext context)
{
    private const int RecordsAtOnce = 50;

    private enum Reading
    {
        /// <summary>The record says nothing about this release, because newer code or a fold has written it.</summary>
        Irrelevant,
        Whole,

        /// <summary>The record has properties that the class lacks.</summary>
        Partial,
        Failed,
    }

    private string Class => type.Schema.Json.Type.Name;

    public static Fact FactOf(RecordType type) => new(Fact.Properties, type.Name, ChecksumOf(type.Schema.Json, type.Options.Version));

    /// <summary>Returns the fact with the version and the path of each property, such as <c>$.lines[].sku</c>.</summary>
    public static Fact PathsFactOf(RecordType type)
        => new(Fact.Paths, type.Name, VersionOf(type), string.Join('\n', PathsOf(type).Order(StringComparer.Ordinal)));

    public static string ChecksumOf(JsonTypeInfo json, int version)
    {
        var outline = string.Join('\n', JsonOutline.Of(json).Order(StringComparer.Ordinal));
        var hash = SHA256.HashData(Encoding.UTF8.GetBytes(outline));
        return $"{version} {Convert.ToHexStringLower(hash, 0, 8)}";
    }

    /// <summary>Returns the difference; null if there is none.</summary>
    public async Task<string?> CompareAsync(CancellationToken cancellationToken)
    {
        // A history is replayed if its state is unreadable.
        if (type.Options.Fold is not null)
        {
            return null;
        }

        var isChanged = !context.Facts.Contains(FactOf(type));
        var dropped = ListDroppedPaths();
        if (!isChanged && dropped is [])
        {
            return null;
        }

        var readings = await context.Sample
            .ExamineAsync(type, RecordsAtOnce, record => Task.FromResult(Read(record)), cancellationToken)
            .ConfigureAwait(false);

        // A few records may have been unreadable before. They must not stop a release.
        var readable = readings.Count(reading => reading is Reading.Whole or Reading.Partial);
        if (isChanged && readings.Count(reading => reading == Reading.Failed) > readable)
        {
            // The reason of a failure can quote personal data, so the message has none.
            return $"The properties or the Version of {Class} have changed, and most stored records of '{type.Name}' "
                + $"would be unreadable. Give a new property a default. For another change, {DescribeUpcast()}";
        }

        // A path also changes if a converter or a dictionary takes over the same JSON, so a record must confirm the loss.
        if (dropped is [] || !readings.Contains(Reading.Partial))
        {
            return null;
        }

        return $"{Class} drops {string.Join(", ", dropped)}, which this service has written. The records of '{type.Name}' would keep "
            + $"these values, even through a Set. Keep the properties. To delete the values, {DescribeUpcast()}";
    }

    private static string VersionOf(RecordType type) => type.Options.Version.ToString(CultureInfo.InvariantCulture);

    private static IEnumerable<string> PathsOf(RecordType type)
        => JsonOutline.Of(type.Schema.Json).Select(line => line[..line.LastIndexOf(" (", StringComparison.Ordinal)]);

    private static string DescribeUpcast()
        => "keep the old class under another name, increase the Version, and add .Upcast<OldClass>(oldVersion, old => ...) "
            + "to the record's declaration.";

    private List<string> ListDroppedPaths()
    {
        var written = context.Facts.Where(fact => fact.Kind == Fact.Paths && fact.Name == type.Name && fact.Value == VersionOf(type));
        return [.. written.SelectMany(fact => fact.Stream.Split('\n')).Except(PathsOf(type)).Order(StringComparer.Ordinal)];
    }

    private Reading Read(SampledRecord record)
    {
        if (record.Stored.Version > type.Options.Version || Memberships.Of(record.Stored).Version > 0)
        {
            return Reading.Irrelevant;
        }

        try
        {
            type.Read(record.Key, record.Stored);
            return type.HasUnknownProperties(record.Stored) ? Reading.Partial : Reading.Whole;
        }
        catch (InvalidDataException e) when (RecordSample.IsCausedByRecord(e))
        {
            return Reading.Failed;
        }
    }
}
