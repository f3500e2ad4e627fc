using System.Text.Json.Serialization.Metadata;

namespace AspireRedis.Coordination;

/// <summary>The class of records, or of signals, which are declared like records but stored inside the records that await them.</summary>
internal sealed class ClassOfRecords(StoredKind kind, RecordType type, RedisStore store) : StoredClass
{
    private const int RecordsAtOnce = 50;

    public override ValueName Name => new(kind, type.Name);

    public override int Version => type.Options.Version;

    /// <summary>Gets the type if it has a history; otherwise, null.</summary>
    public RecordType? History => type.Options.Fold is null ? null : type;

    public override bool IsComputed => History is not null;

    public override string NextVersion => IsComputed
        ? $".Version({Version + 1}) to redis.Record<{Type.Name}>"
        : $".Version({Version + 1}){UpcastFrom(Version)}";

    public override JsonTypeInfo? JsonOf(int version) => type.SchemaOf(version)?.Json;

    public override string UpcastFrom(int version) => $".Upcast<OldClass>({version}, old => ...) to redis.Record<{Type.Name}>";

    public override async Task<bool> MayMeetAsync(int version, CancellationToken cancellationToken)
    {
        if (kind == StoredKind.Signal)
        {
            // No migration converts the signals that such a record keeps.
            return version == Version || type.IsAwaitedSignal;
        }

        var catalogs = await store.ReadCatalogsAsync(type, cancellationToken).ConfigureAwait(false);
        return catalogs.Exists(catalog => catalog.MayHaveVersion(version));
    }

    public override Task<List<Legibility>> SampleAsync(RecordSample sample, CancellationToken cancellationToken)
    {
        return kind == StoredKind.Signal
            ? Task.FromResult<List<Legibility>>([])
            : sample.ExamineAsync(type, RecordsAtOnce, record => Task.FromResult(Read(record)), cancellationToken);
    }

    private Legibility Read(SampledRecord record)
    {
        if (record.Stored.Version > Version || type.NeedsReplay(record.Stored))
        {
            return Legibility.Irrelevant;
        }

        try
        {
            type.Read(record.Key, record.Stored);
            return type.HasUnknownProperties(record.Stored) ? Legibility.Partial : Legibility.Whole;
        }
        catch (InvalidDataException e) when (RecordSample.IsCausedByRecord(e))
        {
            return Legibility.Failed;
        }
    }
}
