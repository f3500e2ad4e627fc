using System.Globalization;
using System.Text.RegularExpressions;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using Microsoft.Extensions.DependencyInjection;

namespace AspireRedis.Benchmarks.LiveViews;

/// <summary>Measures what the watchers of a live view cost: 2,000 of them follow 100 keys on two instances.</summary>
internal sealed partial class LiveViewsSuite : ISuite
{
    private const int Keys = 100;
    private const int Watchers = 2000;

    // Watcher N follows the key N % Keys, so each instance has watchers of all keys.
    private readonly long[] _seen = new long[Watchers];
    private long _reads;

    public string Name => "live-views";

    public IReadOnlyList<Disk> Disks => [Disk.Local];

    public async Task<SuiteResult> RunAsync(bool quick)
    {
        await using var servers = await OwnServers.StartAsync(new());
        await using var one = await StartAsync(servers);
        await using var other = await StartAsync(servers);
        ILiveView<Price>[] views = [one.Get<ILiveView<Price>>(), other.Get<ILiveView<Price>>()];
        var amount = 1L;
        await ChangeAllAsync(broadcasts: false);

        // The first 200 watchers also pay for their keys.
        var empty = GC.GetTotalMemory(forceFullCollection: true);
        var withKeys = await AddWatchersAsync(0, 2 * Keys);
        var withAll = await AddWatchersAsync(2 * Keys, Watchers);
        var bytesOfWatcher = (withAll - withKeys) / (double)(Watchers - (2 * Keys));
        var bytesOfKey = ((withKeys - empty) / (2.0 * Keys)) - bytesOfWatcher;

        var rounds = quick ? 10 : 50;
        var silent = await CountAsync(() => ChangeAllAsync(broadcasts: false));
        var announced = await CountAsync(ChangeAndWaitAsync);

        servers.Server.Kill();
        await Eventually.HoldsAsync(ChangeAndWaitAsync, "all watchers have a change that follows the crash", TimeSpan.FromMinutes(1));
        return new(
        [
            new("live.watcher.bytes", bytesOfWatcher, "B"),
            new("live.key.bytes", bytesOfKey, "B"),
            new("live.change.reads", announced.Reads, "1"),
            new("live.change.commands", announced.Commands, "1"),
            new("live.change.commands.without_view", silent.Commands, "1"),
            new("live.crash.current_watchers", _seen.Count(seen => seen == amount), "1"),
        ]);

        async Task<long> AddWatchersAsync(int first, int end)
        {
            for (var number = first; number < end; number++)
            {
                _ = WatchAsync(views[number / Keys % 2], number);
            }

            await Eventually.TrueAsync(() => _seen.Take(end).All(seen => seen == amount), "the watchers have the first value");
            return GC.GetTotalMemory(forceFullCollection: true);
        }

        Task ChangeAllAsync(bool broadcasts) => Task.WhenAll(Enumerable.Range(0, Keys).Select(key => one.Store.WriteAsync(tx =>
        {
            tx.Set(key, new Price(amount));
            if (broadcasts)
            {
                tx.Broadcast(new PriceChanged(key));
            }
        })));

        // Waiting for the watchers keeps the view from combining two changes of a key in one read.
        async Task ChangeAndWaitAsync()
        {
            amount++;
            await ChangeAllAsync(broadcasts: true);
            await Eventually.TrueAsync(() => _seen.All(seen => seen == amount), "the watchers have the change");
        }

        async Task<(double Commands, double Reads)> CountAsync(Func<Task> roundAsync)
        {
            var commandsBefore = await CountCommandsAsync(servers);
            var readsBefore = Interlocked.Read(ref _reads);
            for (var round = 0; round < rounds; round++)
            {
                await roundAsync();
            }

            var changes = (double)rounds * Keys;
            var commands = await CountCommandsAsync(servers) - commandsBefore;
            return (commands / changes, (Interlocked.Read(ref _reads) - readsBefore) / changes);
        }
    }

    private static async Task<long> CountCommandsAsync(OwnServers servers)
    {
        var statistics = (string)(await servers.Server.ExecuteAsync(default, "INFO", "stats"))!;
        return long.Parse(CommandCount().Match(statistics).Value, CultureInfo.InvariantCulture);
    }

    [GeneratedRegex(@"(?<=total_commands_processed:)\d+")]
    private static partial Regex CommandCount();

    private Task<TestHost> StartAsync(OwnServers servers) => TestHost.StartAsync(
        servers.ConnectionString, redis => redis.AddLiveView<PriceChanged, Price>(changed => changed.Key, ReadAsync));

    private async Task<Price> ReadAsync(IServiceProvider services, string key, CancellationToken token)
    {
        Interlocked.Increment(ref _reads);
        var price = await services.GetRequiredService<IRedisStore>().GetAsync<Price>(key, token);
        return price!;
    }

    // The stop of the host ends the watch.
    private async Task WatchAsync(ILiveView<Price> view, int number)
    {
        // Each request has a token of its own, which adds to the memory of a watcher.
        using var request = new CancellationTokenSource();
        await foreach (var price in view.WatchAsync(number % Keys, request.Token))
        {
            Volatile.Write(ref _seen[number], price.Amount);
        }
    }

    [RedisName("price")]
    private sealed record Price(long Amount);

    [RedisName("price-changed")]
    private sealed record PriceChanged(int Key);
}
