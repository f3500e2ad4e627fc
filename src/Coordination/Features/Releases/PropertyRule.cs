using System.Security.Cryptography;
using System.Text;

namespace AspireRedis.Coordination;

/// <summary>Finds out whether the changed properties of a class make its stored records unreadable. It reads only a sample.</summary>
internal sealed class PropertyRule(RecordType type, RedisStore store)
{
    public static Fact FactOf(RecordType type)
    {
        var outline = string.Join('\n', JsonOutline.Of(type.Schema.Json).Order(StringComparer.Ordinal));
        var hash = SHA256.HashData(Encoding.UTF8.GetBytes(outline));
        return new Fact(Fact.Properties, type.Name, $"{type.Options.Version} {Convert.ToHexStringLower(hash, 0, 8)}");
    }

    /// <summary>Returns the difference; null if there is none.</summary>
    public async Task<string?> CompareAsync(List<Fact> facts, CancellationToken cancellationToken)
    {
        // A history is replayed if its state is unreadable.
        if (type.Options.Fold is not null || facts.Contains(FactOf(type)))
        {
            return null;
        }

        var results = await RecordSample.ExamineAsync(store, type, id => CanReadAsync(id, cancellationToken), cancellationToken)
            .ConfigureAwait(false);

        // A few records may have been unreadable before. They must not stop a release.
        if (results.Count(canRead => canRead == false) <= results.Count(canRead => canRead == true))
        {
            return null;
        }

        // The reason of a failure can quote personal data, so the message has none.
        return $"The properties or the Version of {type.Schema.Json.Type.Name} have changed, and most stored records of '{type.Name}' "
            + "would be unreadable. Give a new property a default. For another change, keep the old class under another name, "
            + "increase the Version, and add .Upcast<OldClass>(oldVersion, old => ...) to the record's declaration.";
    }

    /// <summary>Returns null for a record that says nothing about this release: it is missing or damaged, or newer code wrote it.</summary>
    private async Task<bool?> CanReadAsync(string id, CancellationToken cancellationToken)
    {
        var key = type.KeyOf(id);
        StoredRecord? record = null;
        try
        {
            var stored = await store.Storage.ReadAsync(key, cancellationToken).ConfigureAwait(false);
            record = StoredRecord.Parse(key, stored.Value);
            if (record is null || record.Version > type.Options.Version)
            {
                return null;
            }

            type.Read(key, record);
            return true;
        }
        catch (InvalidDataException)
        {
            return record is null ? null : false;
        }
    }
}
