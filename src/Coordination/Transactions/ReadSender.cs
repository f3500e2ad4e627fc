using AspireRedis.Coordination.Diagnostics;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Combines concurrent reads into one <c>MGET</c>. A read that is alone is sent at once. Safe for concurrent use.</summary>
internal sealed class ReadSender
{
    private readonly RedisDeployment _deployment;
    private readonly Batcher<string, Read> _batcher;
    private int _underWay;

    public ReadSender(RedisDeployment deployment)
    {
        _deployment = deployment;
        _batcher = new(static read => read.Key.Length, SendAsync) { MaxDelay = TimeSpan.FromMilliseconds(1), YieldsFirst = true };
    }

    /// <summary>Returns the value of a key or a <see cref="HashField"/>.</summary>
    public async Task<RedisValue> GetAsync(string key, CancellationToken cancellationToken)
    {
        if (HashField.Parse(key) is { } field)
        {
            return await RunAsync(
                field.Key, database => database.HashGetAsync(field.Key, field.Name, CommandFlags.DemandMaster), cancellationToken)
                .ConfigureAwait(false);
        }
        try
        {
            if (Interlocked.Increment(ref _underWay) == 1)
            {
                return await GetAloneAsync(key, cancellationToken).ConfigureAwait(false);
            }
            return await _deployment.PrimaryOf(key).TraceAsync(script: null, span =>
            {
                span?.SetCommands(["MGET"]);
                var read = new Read(key);
                // Keys of one type and partition are in one slot, and need the same permission.
                _batcher.Add(key[..key.IndexOf('}', StringComparison.Ordinal)], read);
                return new ValueTask<RedisValue>(read.Task.WaitAsync(cancellationToken));
            }).ConfigureAwait(false);
        }
        finally
        {
            Interlocked.Decrement(ref _underWay);
        }
    }

    private Task<T> RunAsync<T>(string key, Func<IDatabase, Task<T>> command, CancellationToken cancellationToken)
        => _deployment.PrimaryOf(key).RunAsync(key, command, repeatable: true, cancellationToken);

    private Task<RedisValue> GetAloneAsync(string key, CancellationToken cancellationToken)
        => RunAsync(key, database => database.StringGetAsync(key, CommandFlags.DemandMaster), cancellationToken);

    private async Task SendAsync(List<Read> reads)
    {
        try
        {
            if (reads.Count == 1)
            {
                reads[0].SetResult(await GetAloneAsync(reads[0].Key, CancellationToken.None).ConfigureAwait(false));
                return;
            }
            RedisKey[] keys = [.. reads.Select(read => (RedisKey)read.Key)];
            var values = await RunAsync(
                reads[0].Key, database => database.StringGetAsync(keys, CommandFlags.DemandMaster), CancellationToken.None)
                .ConfigureAwait(false);
            for (var i = 0; i < values.Length; i++)
            {
                reads[i].SetResult(values[i]);
            }
        }
        catch (RedisServerException) when (reads.Count > 1)
        {
            // Perhaps the user may not read one of the keys.
            reads.ForEach(read => _ = SendAsync([read]));
        }
        catch (Exception e)
        {
            reads.ForEach(read => read.SetException(e));
        }
    }

    // Callers continue on the thread pool, so that one function cannot delay the others.
    private sealed class Read(string key) : TaskCompletionSource<RedisValue>(TaskCreationOptions.RunContinuationsAsynchronously)
    {
        public string Key => key;
    }
}
