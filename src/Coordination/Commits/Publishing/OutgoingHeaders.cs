namespace AspireRedis.Coordination;

/// <summary>Collects the headers of outgoing work. Safe for concurrent use.</summary>
/// <param name="createSources">Returns the sources. It runs on first use, because a source may depend on the store.</param>
internal sealed class OutgoingHeaders(Func<IHeaderSource[]> createSources)
{
    private IHeaderSource[] Sources => field ??= createSources();

    /// <summary>Returns the headers of all sources, and those that the caller has passed; null if there are none.</summary>
    public IReadOnlyDictionary<string, string>? Collect(IReadOnlyDictionary<string, string>? passed = null)
    {
        if (Sources.Length == 0)
        {
            return passed;
        }

        Dictionary<string, string> headers = [];
        foreach (var source in Sources)
        {
            source.AddHeaders(headers);
        }

        foreach (var (name, value) in passed ?? StreamFields.NoHeaders)
        {
            headers[name] = value;
        }

        return headers.Count == 0 ? null : headers;
    }
}
