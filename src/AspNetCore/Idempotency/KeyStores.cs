using AspireRedis.Coordination.Queue;

namespace AspireRedis.AspNetCore.Idempotency;

/// <summary>The values of <see cref="StoredRequest.Store"/>, which are a stored format.</summary>
internal static class KeyStores
{
    public const string Redis = "redis";

    /// <summary>The attempts have named different stores, so at least one of them may commit in SQL.</summary>
    public const string Several = "several";

    /// <summary>Returns the value for an endpoint that commits in an inbox, or in Redis if it has none.</summary>
    public static string Of(IInbox? inbox) => inbox is null ? Redis : $"sql:{inbox.Name}";

    /// <summary>Returns the value that a key has after a further attempt has claimed it.</summary>
    public static string? Combine(string? earlier, string own)
    {
        if (earlier == own)
        {
            return own;
        }

        // Version 0.4 records no store. Its attempt has not used SQL if the service has no inbox.
        return earlier is null && own == Redis ? null : Several;
    }
}
