namespace AspireRedis.Coordination;

/// <summary>The part of a commit that checks a list of a name's owners, and extends it if necessary.</summary>
/// <remarks>
/// The check accepts both versions. So concurrent commits that add the same owner do not conflict with each other.
/// </remarks>
/// <param name="Key">The key of the list in the commit's partition.</param>
/// <param name="Version">The version that the list had when the claim was granted.</param>
/// <param name="Owners">The list after the commit.</param>
internal sealed record NameClaim(string Key, string Version, OwnerList Owners)
{
    /// <summary>Gets the write that stores the list; null if the list stays as it is.</summary>
    public Change.Write? Write { get; }
        = Version == Owners.Version ? null : new Change.Write(Key, Owners.ToStored(), TimeToLive: null, KeepsTimeToLive: false);
}
