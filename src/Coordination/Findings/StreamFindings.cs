namespace AspireRedis.Coordination;

/// <summary>Decides whether a stream is in trouble, whichever groups it has.</summary>
internal static class StreamFindings
{
    public static IEnumerable<Finding> OfDeadLetters(string stream, long count, FindingLimits limits)
    {
        if (count == 0)
        {
            yield break;
        }

        var severity = count > limits.MaxDeadLetters ? FindingSeverity.Failure : FindingSeverity.Notice;
        var text = $"The stream {stream} has {Finding.Count(count, "dead letter")}.";
        yield return new Finding(severity, "Dead letters", $"dead-letters:{stream}", text)
        {
            Remedy = "Fix the cause, and then requeue or delete the events.",
            Runbook = "dead-letters",
            View = "events",
            Parameters = new() { ["state"] = "dead", ["stream"] = stream },
            IsVisibleInRedis = true,
        };
    }

    /// <summary>Describes entries that another program has appended under the name of a stream, instead of its key.</summary>
    public static Finding OfEntriesUnderName(EventStream stream)
    {
        var parts = stream.Parts;
        var keys = parts.Count == 1 ? $"the key {parts[0].Key}" : $"the keys {parts[0].Key} to {parts[^1].Key}";
        var text = $"The key {stream.Name} has entries that no handler reads, because it is only the name of the stream.";
        return new Finding(FindingSeverity.Warning, "Wrong key", $"wrong-key:{stream.Name}", text)
        {
            Remedy = $"Append them to {keys} instead, and then delete the key {stream.Name}.",
            View = "events",
            Parameters = new() { ["stream"] = stream.Name },
        };
    }
}
