using AspireRedis.Coordination.Common;

namespace AspireRedis.Coordination;

/// <summary>The last <c>Set</c> or <c>Delete</c> of a record in a transaction.</summary>
/// <param name="Type">The type of the record.</param>
/// <param name="Id">The id of the record.</param>
/// <param name="Json">The new value; null to delete the record.</param>
/// <param name="TimeToLive">The new time to live; null to keep the current one, or infinite for no expiry.</param>
/// <param name="IsReplacement">
/// true to discard the stored record's unknown properties, for example because the transaction deleted it first.
/// </param>
internal sealed record RecordWrite(
    RecordType Type,
    string Id,
    byte[]? Json,
    TimeSpan? TimeToLive = null,
    bool IsReplacement = false)
{
    public string Key { get; } = Type.KeyOf(Id);

    /// <summary>Gets the object that <see cref="Json"/> describes, if no application code has it; otherwise, null.</summary>
    public object? Restored { private get; init; }

    /// <summary>Gets the number of events in the record's history; 0 if it has none.</summary>
    public long HistoryVersion { get; init; }

    /// <summary>Gets the state after further appends, which <see cref="Json"/> still lacks; null if there is none.</summary>
    /// <remarks>Only <see cref="TransactionRecords"/> sees such a write.</remarks>
    public object? NewerState { get; init; }

    /// <summary>Gets a value indicating whether the record must not expire, because the caller has not chosen its expiry.</summary>
    public bool RequiresNoExpiry { get; init; }

    /// <summary>Gets a value indicating whether the application hands over the value, so that its limits apply.</summary>
    public bool IsInput { get; init; }

    /// <summary>Gets a value indicating whether newer code has produced the <see cref="Json"/>, with properties of its own.</summary>
    public bool HasUnknownProperties { get; init; }

    /// <summary>Gets the new value, without unknown properties and memberships; null if the record is deleted.</summary>
    public StoredRecord? Record => Json is null ? null : new(Type.Shape, Type.Options.Version, "", Json);

    /// <summary>Gets the index entries of the new value.</summary>
    public List<Placement> Places => field ??= FindPlaces();

    /// <summary>Creates the exception for a record that expires despite <see cref="RequiresNoExpiry"/>.</summary>
    public static InvalidOperationException CreateExpiryException(string key) => Misuse.Create(
        $"Nothing was written. The record '{key}' expires, but Set has no time to live. "
        + "Pass 'keepTimeToLive: true' to keep its deadline, Timeout.InfiniteTimeSpan to remove it, or a new time.");

    public bool IsIn(string list) => Places.Exists(place => place.List == list);

    /// <summary>Checks the size of the record and of its indexed values, unless the stored record already exceeds that limit.</summary>
    /// <exception cref="ArgumentException">The record or an indexed value is too large.</exception>
    public void CheckLimits(StoredRecord? earlier)
    {
        if (earlier is not { Json.Length: > InputLimits.MaxValueBytes })
        {
            InputLimits.CheckValue(Json?.Length ?? 0, "record", Key);
        }

        foreach (var place in Places)
        {
            // The name of a list contains the value, and escaping never shortens it.
            if (place.List.Length > InputLimits.MaxKeyBytes && !HadValue(earlier, place))
            {
                InputLimits.CheckKey(RecordIndex.ValueIn(place.List), $"The value of '{Key}' in the index '{place.Index.Name}'");
            }
        }
    }

    /// <summary>Returns the size of the index entries. A stored value above its limit counts as if it were at the limit.</summary>
    public long CountIndexBytes() => Places.Sum(static place => (long)Math.Min(place.List.Length, InputLimits.MaxKeyBytes));

    private bool HadValue(StoredRecord? earlier, Placement place)
    {
        if (earlier is null)
        {
            return false;
        }

        if (Memberships.Of(earlier).Contains(place.List))
        {
            return true;
        }

        // The index may be new, and its migration may not have reached the record yet.
        try
        {
            return place.Index.Place(Type.Read(Key, earlier), Id, Type.Schema.Json.Options)?.List == place.List;
        }
        catch (Exception)
        {
            // The record may be unreadable, and the functions of an index can throw any exception.
            return false;
        }
    }

    private List<Placement> FindPlaces()
    {
        if (Json is null || Type.Options.Indexes.Count == 0)
        {
            return [];
        }

        var record = Restored ?? Type.Schema.Deserialize(Json);
        var places = new List<Placement>(Type.Indexes.Length);
        foreach (var index in Type.Indexes)
        {
            if (index.Place(record, Id, Type.Schema.Json.Options) is { } place)
            {
                places.Add(place);
            }
        }

        return places;
    }
}
