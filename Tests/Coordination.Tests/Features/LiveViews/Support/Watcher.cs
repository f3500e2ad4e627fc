using System.Collections.Concurrent;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Coordination.Tests.Support;

[RedisName("account-changed")]
public sealed record AccountChanged(string Id);

/// <summary>Collects the values of one watch.</summary>
internal sealed class Watcher : IAsyncDisposable
{
    private readonly CancellationTokenSource _leaving = new();
    private readonly ConcurrentQueue<long> _values = [];

    public Watcher(ILiveView<long> view, RecordId key) => Watching = CollectAsync(view.WatchAsync(key, _leaving.Token));

    public Task Watching { get; }

    public long[] Values => [.. _values];

    /// <summary>Reads the balance of an account, which is 0 if the account does not exist.</summary>
    public static async Task<long> ReadBalanceAsync(IServiceProvider services, string id, CancellationToken token)
    {
        var account = await services.GetRequiredService<IRedisStore>().GetAsync<Account>(id, token);
        return account?.Balance ?? 0;
    }

    /// <summary>Stores a balance, and announces it.</summary>
    public static Task SetAsync(IRedisStore store, string id, long balance) => store.WriteAsync(tx =>
    {
        tx.Set(id, new Account(balance));
        tx.Broadcast(new AccountChanged(id));
    });

    public Task UntilAsync(long value)
        => Eventually.TrueAsync(() => Values is [.., var last] && last == value, $"the watcher has the value {value}");

    public async ValueTask DisposeAsync()
    {
        await _leaving.CancelAsync();
        await Watching.WaitAsync(Eventually.DefaultBound)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        _leaving.Dispose();
    }

    private async Task CollectAsync(IAsyncEnumerable<long> values)
    {
        await foreach (var value in values)
        {
            _values.Enqueue(value);
        }
    }
}
