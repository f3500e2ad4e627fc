namespace AspireRedis.Coordination;

/// <summary>Names the keys that only one Redis user may write, so that other services cannot forge their content.</summary>
/// <param name="User">The name of the Redis user.</param>
internal sealed record UserKeys(string User)
{
    /// <summary>The set with the names of all users that have stored reports. Users can only add names to it.</summary>
    public const string Reporters = "redis:{instances}";

    // Without escaping, a name could change the hash tag of a key, or act as a wildcard in an ACL rule.
    private readonly string _escaped = Uri.EscapeDataString(User);

    /// <summary>Gets the prefix of the keys that store the results of commits, in case a reply is lost.</summary>
    public string ReceiptPrefix => $"commit:{_escaped}:";

    /// <summary>Gets the hash with the reports of the user's instances.</summary>
    public string Reports => $"{Reporters}:{_escaped}";

    /// <summary>Gets the prefix of the hashes that list the consumer groups of the user's services.</summary>
    public string GroupsPrefix => $"{Reporters}-groups:{_escaped}:";

    /// <summary>Returns the hash with the consumer groups that any release of a service has run.</summary>
    public string GroupsOf(string service) => GroupsPrefix + service;
}
