namespace AspireRedis.Costs;

/// <summary>An operation that callers repeat, each time with the next of 5,000 ids.</summary>
internal abstract class Workload(string prefix)
{
    private long _operations;

    protected string[] Ids { get; } = [.. Enumerable.Range(0, 5000).Select(number => $"{prefix}{number}")];

    public Task RunAsync() => RunAsync(Ids[Interlocked.Increment(ref _operations) % Ids.Length]);

    public virtual Task PrepareAsync() => Task.CompletedTask;

    /// <summary>Throws unless each operation has taken effect once.</summary>
    public async Task VerifyAsync()
    {
        var effects = await CountEffectsAsync();
        if (effects != _operations)
        {
            throw new InvalidOperationException($"{_operations} operations of {GetType().Name} have had {effects} effects.");
        }
    }

    protected abstract Task RunAsync(string id);

    protected abstract Task<long> CountEffectsAsync();
}
