using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>Detects that a transaction's function has changed the object of a record without storing it.</summary>
/// <remarks>Safe for concurrent use.</remarks>
internal sealed class WatchedObjects(Transaction tx)
{
    private readonly Dictionary<object, Snapshot> _snapshots = new(ReferenceEqualityComparer.Instance);

    /// <summary>Remembers the content of an object that the function has read or stored, unless its type is immutable.</summary>
    /// <param name="value">The object.</param>
    /// <param name="type">The type of the record.</param>
    /// <param name="key">The key of the record.</param>
    /// <param name="write">The transaction's write that the object belongs to; null for the stored record.</param>
    /// <param name="json">The serialized object; null to serialize it now.</param>
    public void Add(object value, RecordType type, string key, RecordWrite? write, byte[]? json = null)
    {
        if (Immutability.IsImmutable(type.Schema.Json))
        {
            return;
        }

        // The stored JSON would not do, because an upcast, a default or the order of a set can make the object differ from it.
        var snapshot = new Snapshot(type, key, write, json ?? type.Schema.Serialize(value));
        lock (tx.Lock)
        {
            _snapshots[value] = snapshot;
        }
    }

    /// <summary>Forgets an object that the function has stored without <see cref="IRedisTransaction.Set"/>.</summary>
    public void Remove(object value)
    {
        lock (tx.Lock)
        {
            _snapshots.Remove(value);
        }
    }

    /// <summary>Forgets all objects. Call this under the transaction's lock.</summary>
    public void Clear() => _snapshots.Clear();

    /// <summary>Throws if an object has changed. Call this after the function has returned.</summary>
    public void ThrowIfChanged()
    {
        foreach (var (value, snapshot) in _snapshots)
        {
            // A later write of the record may have stored a copy of the changed object.
            var isReplaced = !ReferenceEquals(tx.Records.FindWrite(snapshot.Key), snapshot.Write);
            if (isReplaced || snapshot.Type.Schema.Serialize(value).SequenceEqual(snapshot.Json))
            {
                continue;
            }

            throw Misuse.Create(
                $"Nothing was written. The function has changed the object of '{snapshot.Key}' without storing it. "
                + "Pass the object to Set after its last change, or change a copy instead.");
        }
    }

    private sealed record Snapshot(RecordType Type, string Key, RecordWrite? Write, byte[] Json);
}
