namespace AspireRedis.Coordination;

/// <summary>
/// The exception that is thrown when too many nodes have failed for a majority to be possible. If some nodes granted
/// the lease, they release it or let it expire.
/// </summary>
public sealed class NoQuorumException : CoordinationException
{
    internal NoQuorumException(string resource, int nodes, IReadOnlyList<RedlockNodeError> errors)
        : base(
            WriteOutcome.NotApplied,
            FailureCause.Outage,
            $"The lease '{resource}' needs the votes of {(nodes / 2) + 1} of {nodes} nodes, "
            + $"but {errors.Count} did not vote: "
            + string.Join("; ", errors.Select(e => $"{e.Node}: {e.Error.Message}")),
            new AggregateException(errors.Select(e => e.Error)))
    {
        Resource = resource;
        Errors = errors;

        // Lock nodes are not the Redis of a queue, so their outage uses up the attempts of an event.
        RedisFailure.SetOrigin(this, errors);
    }

    /// <summary>Gets the name of the lease.</summary>
    public string Resource { get; }

    /// <summary>Gets the reason for each node that did not vote.</summary>
    public IReadOnlyList<RedlockNodeError> Errors { get; }
}

/// <summary>Describes why a node did not vote.</summary>
/// <param name="Node">The address of the node, <c>host:port</c>.</param>
/// <param name="Error">
/// A Redis exception if the node is unavailable or rejected the script, a <see cref="TimeoutException"/> if it did not
/// reply in time, or an <see cref="InvalidOperationException"/> if it is not allowed to vote, for example because it
/// has just restarted.
/// </param>
public sealed record RedlockNodeError(string Node, Exception Error);
