using AspireRedis.Coordination.Common;
using StackExchange.Redis;

namespace AspireRedis.Coordination;

/// <summary>Combines concurrent reads into one <c>MGET</c>. A single read is sent at once. Safe for concurrent use.</summary>
internal sealed class ReadSender
{
    private readonly RedisDeployment _deployment;
    private readonly Batcher<string, Read> _batcher;
    private int _underWay;

    public ReadSender(RedisDeployment deployment)
    {
        _deployment = deployment;
        _batcher = new(static read => read.Key.Length, SendAsync)
        {
            MaxDelay = TimeSpan.FromMilliseconds(1),
            YieldsFirst = true,
        };
    }

    /// <summary>Returns the value of a key or a <see cref="HashField"/>.</summary>
    public async Task<RedisValue> GetAsync(string key, CancellationToken cancellationToken)
    {
        if (HashField.Parse(key) is { } field)
        {
            return await GetFieldAsync(field, cancellationToken).ConfigureAwait(false);
        }

        try
        {
            if (Interlocked.Increment(ref _underWay) == 1)
            {
                return await GetAloneAsync(key, cancellationToken).ConfigureAwait(false);
            }

            return await GetInBatchAsync(key, cancellationToken).ConfigureAwait(false);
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

    private Task<RedisValue> GetFieldAsync(HashField field, CancellationToken cancellationToken)
    {
        return RunAsync(
            field.Key,
            database => database.HashGetAsync(field.Key, field.Name, CommandFlags.DemandMaster),
            cancellationToken);
    }

    private ValueTask<RedisValue> GetInBatchAsync(string key, CancellationToken cancellationToken)
    {
        return _deployment.PrimaryOf(key).TraceAsync(script: null, span =>
        {
            span?.SetCommands(["MGET"]);

            // Keys of one type and partition are in one slot, and need the same permission.
            var prefix = key[..key.IndexOf('}', StringComparison.Ordinal)];
            var read = new Read(key);
            _batcher.Add(prefix, read);
            return new ValueTask<RedisValue>(read.Task.WaitAsync(cancellationToken));
        });
    }

    private async Task SendAsync(List<Read> reads)
    {
        try
        {
            var first = reads[0];
            if (reads.Count == 1)
            {
                var value = await GetAloneAsync(first.Key, CancellationToken.None).ConfigureAwait(false);
                first.SetResult(value);
                return;
            }

            RedisKey[] keys = [.. reads.Select(read => read.Key)];
            var values = await RunAsync(
                first.Key,
                database => database.StringGetAsync(keys, CommandFlags.DemandMaster),
                CancellationToken.None).ConfigureAwait(false);
            for (var i = 0; i < values.Length; i++)
            {
                reads[i].SetResult(values[i]);
            }
        }
        catch (RedisServerException) when (reads.Count > 1)
        {
            // Perhaps the user may not read one of the keys.
            foreach (var read in reads)
            {
                _ = SendAsync([read]);
            }
        }
        catch (Exception e)
        {
            foreach (var read in reads)
            {
                read.SetException(e);
            }
        }
    }

    // Callers continue on the thread pool, so that one function cannot delay the others.
    private sealed class Read(string key)
        : TaskCompletionSource<RedisValue>(TaskCreationOptions.RunContinuationsAsynchronously)
    {
        public string Key => key;
    }
}
