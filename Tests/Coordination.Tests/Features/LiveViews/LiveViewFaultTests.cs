using AspireRedis.Coordination.Connection;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Tests.Features.LiveViews;

public sealed class LiveViewFaultTests
{
    private const string Channel = "account-changed";

    [Fact]
    public async Task Two_thousand_watchers_end_on_the_latest_value_through_a_crash_of_the_primary()
    {
        await using var servers = await OwnServers.StartAsync(new() { DownAfter = TimeSpan.FromSeconds(1) });
        await using var one = await StartAsync(servers.ConnectionString);
        await using var other = await StartAsync(servers.ConnectionString);
        var keys = Enumerable.Range(0, 100).Select(number => $"account-{number}").ToList();
        var watchers = keys.ToDictionary(key => key, key => Enumerable.Range(0, 20)
            .Select(number => new Watcher((number % 2 == 0 ? one : other).Get<ILiveView<long>>(), key))
            .ToList());
        await AllHaveAsync(_ => 0);

        // The keys end at different moments: before, during and after the failover.
        await Task.WhenAll(keys.Select(WriteAsync));

        Assert.False(servers.Server.IsRunning);
        await AllHaveAsync(key => LastOf(keys.IndexOf(key)));
        var all = watchers.Values.SelectMany(ofKey => ofKey).ToList();
        Assert.DoesNotContain(all, watcher => watcher.Watching.IsCompleted);
        await Task.WhenAll(all.Select(watcher => watcher.DisposeAsync().AsTask()));

        static int LastOf(int number) => 1 + (number / 5);

        async Task WriteAsync(string key, int number)
        {
            for (var balance = 1; balance <= LastOf(number); balance++)
            {
                await Eventually.HoldsAsync(() => Watcher.SetAsync(one.Store, key, balance), "the change is stored");
                if (number == 99 && balance == 10)
                {
                    servers.Server.Kill();
                }
            }
        }

        Task AllHaveAsync(Func<string, long> valueOf) => Eventually.TrueAsync(
            () => keys.All(key => watchers[key].All(watcher => watcher.Values is [.., var last] && last == valueOf(key))),
            "each watcher has the latest value");
    }

    [Fact]
    public async Task Watch_that_begins_in_an_outage_gets_the_value_and_leaves_no_subscription()
    {
        await using var servers = await OwnServers.StartAsync();
        await using var host = await StartAsync($"{servers.ConnectionString},asyncTimeout=500,connectTimeout=200");
        var view = host.Get<ILiveView<long>>();
        await Watcher.SetAsync(host.Store, "ann", 1);
        Assert.Equal(0, await CountSubscribersAsync());

        servers.Server.Kill();
        await using (var ann = new Watcher(view, "ann"))
        {
            await Eventually.TrueAsync(() => host.Log.Lines.Any(line => line.Text.Contains("waits for Redis", StringComparison.Ordinal)), "it fails");
            await servers.Server.StartAsync();

            await ann.UntilAsync(1);
            await Watcher.SetAsync(host.Store, "ann", 2);
            await ann.UntilAsync(2);
            Assert.Equal(1, await CountSubscribersAsync());
        }

        await Eventually.TrueAsync(async () => await CountSubscribersAsync() == 0, "the view has unsubscribed");

        async Task<long> CountSubscribersAsync()
            => (long)((object?[])(await servers.Server.ExecuteAsync(default, "PUBSUB", "NUMSUB", Channel))!)[1]!;
    }

    [Fact]
    public async Task Failover_of_another_shard_makes_the_view_read_again()
    {
        await using var cluster = await LocalCluster.StartAsync(RedisClusterTopology.Create(ClusterFixture.QuickOptions));
        await using var host = await StartAsync($"{cluster.ConnectionString},channelPrefix={{b}}");
        var ofRecords = await cluster.PrimaryOfAsync(KeySlot.Of(HashTag.Default));
        Assert.NotEqual(ofRecords, await cluster.PrimaryOfAsync(KeySlot.Of("{b}")));
        await using var ann = new Watcher(host.Get<ILiveView<long>>(), "ann");
        await ann.UntilAsync(0);

        // The replica has the change, but the primary crashes before it has forwarded the message.
        await host.Store.WriteAsync(tx => tx.Set("ann", new Account(1)));
        cluster[ofRecords].Kill();

        await ann.UntilAsync(1);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Redis_user_needs_the_permission_for_the_channel(bool isAllowed)
    {
        await using var servers = await OwnServers.StartAsync();
        var channels = isAllowed ? $"&{Channel}" : "resetchannels";
        await servers.Server.ExecuteAsync(default, "ACL", "SETUSER", "viewer", "on", ">secret", "~*", "+@all", channels);
        await using var host = await StartAsync($"{servers.ConnectionString},user=viewer,password=secret");

        await using var ann = new Watcher(host.Get<ILiveView<long>>(), "ann");

        if (isAllowed)
        {
            await ann.UntilAsync(0);
            return;
        }

        var refusal = await Assert.ThrowsAnyAsync<Exception>(() => ann.Watching.WaitAsync(Eventually.DefaultBound));
        Assert.Contains("NOPERM", refusal.Message, StringComparison.Ordinal);
    }

    private static Task<TestHost> StartAsync(string connectionString) => TestHost.StartAsync(connectionString, redis => redis
        .AddLiveView<AccountChanged, long>(changed => changed.Id, Watcher.ReadBalanceAsync)
        .Services.AddLogging(logging => logging.AddFilter("AspireRedis.Coordination.ILiveView", LogLevel.Debug)));
}
