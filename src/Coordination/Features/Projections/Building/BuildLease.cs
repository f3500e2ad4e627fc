namespace AspireRedis.Coordination;

/// <summary>Lets one instance at a time build or remove a version. The work stays correct if the lease is lost.</summary>
internal static class BuildLease
{
    // A removal frees memory.
    private static readonly LeaseOptions s_options = new() { EvenIfFull = true, Durability = Durability.Memory };

    /// <summary>Runs the work unless another instance holds the lease. Ends early if another instance takes over.</summary>
    public static async Task TryRunAsync(RedisStore store, string name, Func<CancellationToken, Task> workAsync, CancellationToken stopping)
    {
        var lease = await store.Leases.TryAcquireAsync(name, s_options, stopping).ConfigureAwait(false);
        if (lease is null)
        {
            return;
        }

        await using var release = lease.ConfigureAwait(false);
        using var ending = CancellationTokenSource.CreateLinkedTokenSource(stopping, lease.LostToken);
        try
        {
            await workAsync(ending.Token).ConfigureAwait(false);
        }
        catch (Exception e) when (e is BuildChangedException || lease.LostToken.IsCancellationRequested)
        {
            // The next check finds out what is left to do.
        }
    }
}
