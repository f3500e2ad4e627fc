using System.Collections.Concurrent;
using System.Diagnostics;
using System.Text;
using System.Text.RegularExpressions;
using AspireRedis.Harness;
using AspireRedis.LocalServers;
using Microsoft.Extensions.DependencyInjection;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Queue.Operating;

/// <summary>Searches the files of real servers for erased data. Compression is off, so that a search can find it.</summary>
public sealed class ErasureTests : IAsyncLifetime
{
    private const string Stream = "events:credited";
    private const string Key = "events:credited:{default}";
    private const string Secret = "SECRET";

    private readonly ConcurrentQueue<long> _handled = new();
    private OwnServers _servers = null!;
    private TestHost _host = null!;

    private RedisProcess Replica => _servers.Redis[_servers.Redis.Topology.Replicas[0]];

    public async ValueTask InitializeAsync()
    {
        _servers = await OwnServers.StartAsync(new() { Replicas = 1, Sentinels = 0, ServerSettings = ["rdbcompression no"] });
        _host = await TestHost.StartAsync(_servers.ConnectionString, app => Declare(app));
    }

    public async ValueTask DisposeAsync()
    {
        await _host.DisposeAsync();
        await _servers.DisposeAsync();
    }

    [Fact]
    public async Task Erased_data_is_not_in_new_files_of_the_primary_or_the_replica()
    {
        // Both dead letters must share a block. Redis frees a block by itself when its last entry is deleted.
        await _servers.Server.ExecuteAsync(default, "CONFIG", "SET", "stream-node-max-bytes", "100000");
        await using var consumer = await StartConsumerAsync();
        foreach (var name in new[] { Secret, "KEPT" })
        {
            await _host.Store.TransactAsync(tx => tx.AppendAsync<Account>(name, new Credited($"{name}-history")));
            await _host.Events.PublishAsync(new Credited($"{name}-dead", -1));
            await _host.Store.WriteAsync(tx => tx.Schedule(new Credited($"{name}-timer"), TimeSpan.FromDays(1), name));
        }
        await UntilHandledAsync();
        Assert.Equal(new ErasedEvents(2, 2), await EraseAsync(_host));
        var letters = _host.Get<IDeadLetters>();
        await letters.DeleteAsync(Stream, (await letters.ListAsync(Stream)).Items[0].Id);
        await _host.Store.WriteAsync(tx => tx.CancelScheduled<Credited>(Secret));
        await _host.Store.WriteAsync(tx => tx.Delete<Account>(Secret));
        Assert.Contains($"{Secret}-dead", await SaveAsync(_servers.Server), StringComparison.Ordinal);

        Assert.True((await EraseAsync(_host)).IsComplete);

        foreach (var server in new[] { _servers.Server, Replica })
        {
            var snapshot = await SaveAsync(server);
            Assert.DoesNotContain(Secret, snapshot, StringComparison.Ordinal);
            Assert.All(["KEPT-history", "KEPT-dead", "KEPT-timer"], kept => Assert.Contains(kept, snapshot, StringComparison.Ordinal));
            await Eventually.HoldsAsync(() => server.ExecuteAsync(default, "BGREWRITEAOF"), "a rewrite starts");
            await UntilRewrittenAsync(server);
        }
    }

    [Fact]
    public async Task Compose_deployment_rewrites_append_only_files_before_they_are_a_day_old()
    {
        await FillAsync(1);
        await EraseAsync(_host);
        var node = await File.ReadAllTextAsync(Path.Combine(Repository.Root, "deploy", "compose", "redis", "node"));
        var function = Regex.Match(node, @"rewrite_daily\(\) \{[^}]+\}").Value;

        Assert.Equal("", await RunAsync(hours: 22, percentage: 100));
        Assert.Equal("", await RunAsync(hours: 23.1, percentage: 0));
        await _servers.Server.ExecuteAsync(default, await RunAsync(hours: 23.1, percentage: 100));

        await UntilRewrittenAsync(_servers.Server);

        // Returns the command that the function sends for files of this age. A backup sets the percentage to 0.
        async Task<string> RunAsync(double hours, int percentage)
        {
            Array.ForEach(AppendOnlyFilesOf(_servers.Server), file => File.SetLastWriteTimeUtc(file, DateTime.UtcNow.AddHours(-hours)));
            var script = $"ask() {{ if [ $2 = config ]; then echo {percentage}; else echo $2; fi; }}; {function}; rewrite_daily";
            var shell = await Process.RunAndCaptureTextAsync("sh", ["-c", $"cd \"$1\"; {script}", "sh", _servers.Server.Directory]);
            return shell.StandardOutput.Trim();
        }
    }

    [Fact]
    public async Task Repeated_erasure_fails_while_the_replica_lacks_the_deletion()
    {
        await using var hasty = await TestHost.StartAsync(_servers.ConnectionString, app => Declare(app).Services
            .Configure<DurableWriterOptions>(options => options.AcknowledgeTimeout = TimeSpan.FromMilliseconds(100)));
        await _host.Store.TransactAsync(tx => tx.AppendAsync<Account>("a", new Credited(Secret)));
        await _host.Store.WriteAsync(tx => tx.Schedule(new Credited(Secret), TimeSpan.FromDays(1), "timer"));
        var letter = await _host.Database.StreamAddAsync(StreamKeys.DeadLettersOf(Key), "field", Secret);
        Replica.Freeze();

        for (var call = 0; call < 3; call++)
        {
            await Assert.ThrowsAsync<NotDurableException>(() => hasty.Store.WriteAsync(tx => tx.Delete<Account>("a")));
            await Assert.ThrowsAsync<NotDurableException>(() => hasty.Store.WriteAsync(tx => tx.CancelScheduled<Credited>("timer")));
            await Assert.ThrowsAsync<NotDurableException>(() => EraseAsync(hasty));
            await Assert.ThrowsAsync<NotDurableException>(() => hasty.Get<IDeadLetters>().DeleteAsync(Stream, letter!));
        }

        Replica.Thaw();
        Assert.Equal(new ErasedEvents(0, 0), await EraseAsync(_host));
        Assert.DoesNotContain(Secret, await SaveAsync(Replica), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Erasure_keeps_the_other_entries_and_the_state_of_each_group()
    {
        await FillAsync(2500);
        var database = _host.Database;
        var entries = await database.StreamRangeAsync(Key);
        await database.StreamCreateConsumerGroupAsync(Key, "g", entries[0].Id);
        await database.StreamReadGroupAsync(Key, "g", "one", count: 3);
        await database.StreamClaimAsync(Key, "g", "two", 0, [entries[2].Id]);
        await database.StreamDeleteAsync(Key, [entries[^1].Id]);

        Assert.Equal(new ErasedEvents(1, 0), await EraseAsync(_host));

        await Replica.ExecuteAsync(default, "REPLICAOF", "NO", "ONE");
        foreach (var server in _servers.Redis.Topology.Servers)
        {
            await using var client = await TestClient.ConnectAsync(_servers.Redis.Topology.ConnectionStringOf(server));
            Assert.Equal(entries[1..^1].Select(Describe), (await client.Database.StreamRangeAsync(Key)).Select(Describe));
            var pending = await client.Database.StreamPendingMessagesAsync(Key, "g", 10, RedisValue.Null);
            Assert.Equal(["one 1", "two 2", "one 1"], pending.Select(entry => $"{entry.ConsumerName} {entry.DeliveryCount}"));
            Assert.Equal(entries[4].Id, (await client.Database.StreamReadGroupAsync(Key, "g", "one", count: 1))[0].Id);
            Assert.Equal(entries[^1].Id, (await client.Database.StreamInfoAsync(Key)).LastGeneratedId);
            Assert.Null(await client.Database.KeyTimeToLiveAsync(Key));
        }

        static string Describe(StreamEntry entry) => $"{entry.Id} {string.Join(' ', entry.Values)}";
    }

    [Fact]
    public async Task Events_are_handled_once_and_in_order_during_concurrent_erasures()
    {
        await using var consumer = await StartConsumerAsync();
        await FillAsync(2500);
        var erasing = Task.WhenAll(EraseRepeatedlyAsync(), EraseRepeatedlyAsync());

        var published = 2500;
        while (!erasing.IsCompleted)
        {
            await _host.Events.PublishAsync(new Credited("KEPT", ++published));
        }

        await erasing;
        await UntilHandledAsync();
        Assert.Equal(Enumerable.Range(1, published).Select(number => (long)number), _handled.Where(amount => amount > 0));
        Assert.Equal(published, await _host.Database.StreamLengthAsync(Key));
        Assert.DoesNotContain(Secret, await SaveAsync(Replica), StringComparison.Ordinal);

        async Task EraseRepeatedlyAsync()
        {
            for (var round = 0; round < 3; round++)
            {
                await FillAsync(0);
                await Eventually.TrueAsync(async () => (await EraseAsync(_host)).IsComplete, "the erasure is complete");
            }
        }
    }

    [Fact]
    public async Task Erasure_discards_an_unfinished_copy_that_contains_the_event()
    {
        await FillAsync(1500);
        await _host.Database.StreamDeleteAsync(Key, [await _host.Database.StreamAddAsync(Key, "field", "value")]);
        RedisKey[] keys = [Key, StreamKeys.CopyOf(Key), StreamKeys.ErasedOf(Key)];
        Assert.Equal("copying", (string?)await _host.Get<RedisDeployment>().EvaluateAsync(RedisScript.Load<EventEraser>("compact"), keys, []));
        Assert.NotNull(await _host.Database.KeyTimeToLiveAsync(keys[1]));

        Assert.Equal(new ErasedEvents(1, 0), await EraseAsync(_host));

        Assert.DoesNotContain(Secret, await SaveAsync(_servers.Server), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Erasure_is_incomplete_while_the_stream_cannot_be_copied()
    {
        await FillAsync(5001);
        await _servers.Server.ExecuteAsync(default, "CONFIG", "SET", "maxmemory", "1");
        await AssertObstacleAsync("maxmemory");
        await _servers.Server.ExecuteAsync(default, "CONFIG", "SET", "maxmemory", "0");

        await _host.Database.StreamCreateConsumerGroupAsync(Key, "slow", "0");
        await _host.Database.StreamReadGroupAsync(Key, "slow", "one");
        await AssertObstacleAsync("pending entries");
        await _host.Database.StreamDeleteConsumerAsync(Key, "slow", "one");

        var wide = await _host.Database.StreamAddAsync(Key, [.. Enumerable.Range(0, 4001).Select(i => new NameValueEntry(i, i))]);
        await AssertObstacleAsync("too many");
        await _host.Database.StreamDeleteAsync(Key, [wide]);

        Assert.True((await EraseAsync(_host)).IsComplete);
        Assert.DoesNotContain(Secret, await SaveAsync(_servers.Server), StringComparison.Ordinal);
        Assert.Equal(5001, await _host.Database.StreamLengthAsync(Key));

        async Task AssertObstacleAsync(string reason)
        {
            var erased = await EraseAsync(_host);
            Assert.False(erased.IsComplete);
            Assert.Contains(reason, erased.Obstacle, StringComparison.Ordinal);
            Assert.False(await _host.Database.KeyExistsAsync(StreamKeys.CopyOf(Key)));
        }
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Erasure_is_incomplete_if_a_promotion_or_a_requeue_overlaps_its_search(bool isPromotion)
    {
        await FillAsync(0);
        var letter = await _host.Database.StreamAddAsync(StreamKeys.DeadLettersOf(Key), "field", "value");
        await using var admin = await ConnectionMultiplexer.ConnectAsync($"{_servers.ConnectionString},allowAdmin=true");

        var erased = await _host.Get<IConsumerGroups>().EraseAsync<Credited>(Interfere);

        Assert.Contains("may have missed", erased.Obstacle, StringComparison.Ordinal);

        bool Interfere(Credited credited)
        {
            if (isPromotion)
            {
                admin.GetServers()[0].Execute("REPLICAOF", "127.0.0.1", 1);
                admin.GetServers()[0].Execute("REPLICAOF", "NO", "ONE");
            }
            else
            {
                admin.GetDatabase().StreamDelete(StreamKeys.DeadLettersOf(Key), [letter]);
            }
            return true;
        }
    }

    private static RedisCoordinationBuilder Declare(RedisCoordinationBuilder app) => app
        .ConfigureEvent<Credited>(options => options.OrderingKey = _ => "all")
        .Record<Account>(record => record.StartsWith<Credited>(credited => new Account(credited.Amount)));

    private static Task<ErasedEvents> EraseAsync(TestHost host)
        => host.Get<IConsumerGroups>().EraseAsync<Credited>(credited => credited.AccountId.StartsWith(Secret, StringComparison.Ordinal));

    private static async Task<string> SaveAsync(RedisProcess server)
    {
        await server.ExecuteAsync(default, "SAVE");
        return await File.ReadAllTextAsync(Path.Combine(server.Directory, "dump.rdb"), Encoding.Latin1);
    }

    private static string[] AppendOnlyFilesOf(RedisProcess server) => Directory.GetFiles(Path.Combine(server.Directory, "appendonlydir"));

    private static Task UntilRewrittenAsync(RedisProcess server) => Eventually.HoldsAsync(async () =>
    {
        var reading = AppendOnlyFilesOf(server).Select(file => File.ReadAllTextAsync(file, Encoding.Latin1));
        var text = string.Concat(await Task.WhenAll(reading));
        Assert.Contains("KEPT", text, StringComparison.Ordinal);
        Assert.DoesNotContain(Secret, text, StringComparison.Ordinal);
    }, "the append-only files have only the data that was not erased");

    /// <summary>Publishes one event to erase, and then numbered events that must stay.</summary>
    private async Task FillAsync(int count)
    {
        await _host.Events.PublishAsync(new Credited(Secret, 0));
        foreach (var numbers in Enumerable.Range(1, count).Chunk(250))
        {
            await _host.Store.WriteAsync(tx => Array.ForEach(numbers, number => tx.Publish(new Credited("KEPT", number))));
        }
    }

    private Task<TestHost> StartConsumerAsync()
        => TestHost.StartAsync(_servers.ConnectionString, app => Declare(app).AddHandler<Credited, Handler>("g").Services.AddSingleton(_handled));

    private Task UntilHandledAsync() => Eventually.TrueAsync(
        async () => await _host.Get<IConsumerGroups>().DescribeAsync(Stream, "g") is { Lag: 0, Pending: 0 }, "all events are handled");

    private sealed class Handler(ConcurrentQueue<long> handled) : IEventHandler<Credited>
    {
        public Task HandleAsync(Credited message, EventContext context, CancellationToken cancellationToken)
        {
            handled.Enqueue(message.Amount);
            return message.Amount < 0 ? throw new PermanentFailureException("negative") : Task.CompletedTask;
        }
    }
}
