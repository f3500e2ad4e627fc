using AspireRedis.Harness;
using AspireRedis.Puppet.StreamWorkers;
using StackExchange.Redis;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

[Trait("Speed", "Long")]
public sealed class PlainEntryFailoverTests(SentinelFixture redis, ITestOutputHelper output) : IClassFixture<SentinelFixture>
{
    private const string Key = "plain:{default}";
    private const int Count = 10_000;

    private static readonly TimeSpan s_bound = TimeSpan.FromMinutes(5);

    private volatile int _runningReplicas = 2;
    private int _taken;
    private int _errors;

    [Fact]
    public async Task Ten_thousand_entries_take_effect_once_across_a_kill_and_a_failover()
    {
        await using var reader = await TestHost.StartAsync(redis.ConnectionString);
        await using var killed = PuppetProcess.Start("plain", [redis.ConnectionString]);
        await UntilGroupAsync(group => group is not null, "the first consumer has started");
        var publishing = Task.WhenAll(Enumerable.Range(0, 4).Select(_ => PublishAsync()));

        await UntilGroupAsync(group => _taken > 1000 && group!.Pending > 0, "the consumer is busy");
        killed.Kill();
        await using var successor = PuppetProcess.Start("plain", [redis.ConnectionString]);
        var primary = await redis.Redis.CurrentPrimaryAsync();
        await Eventually.TrueAsync(() => _taken > Count / 2, "half of the entries are published", s_bound);
        redis.Redis[primary].Kill();
        _runningReplicas = 1;
        await publishing;

        await UntilGroupAsync(group => group is { Lag: 0, Pending: 0, DeadLetters: 0 }, "all entries are handled");
        var effects = await Task.WhenAll(Enumerable.Range(1, Count).Select(number => reader.Store.GetAsync<PlainEffect>($"{number}")));
        output.WriteLine($"{await reader.Database.StreamLengthAsync(Key)} entries after {_errors} errors.");
        Assert.All(effects, effect => Assert.Equal(1, effect?.Count));
        Assert.NotEqual(0, _errors);

        Task UntilGroupAsync(Func<ConsumerGroupStatus?, bool> condition, string description) => Eventually.HoldsAsync(
            async () => Assert.True(condition(await reader.Get<IConsumerGroups>().DescribeAsync("plain", "g"))), description, s_bound);
    }

    /// <summary>Publishes with a stock client. After an error, it asks the Sentinels for the primary, and repeats the entry.</summary>
    private async Task PublishAsync()
    {
        var number = Interlocked.Increment(ref _taken);
        await Eventually.HoldsAsync(ContinueAsync, "all entries are published", s_bound);

        async Task ContinueAsync()
        {
            var primary = await redis.Redis.DirectConnectionStringAsync();
            await using var connection = await ConnectionMultiplexer.ConnectAsync(primary);
            for (; number <= Count; number = Interlocked.Increment(ref _taken))
            {
                await AppendAsync(connection.GetDatabase(), number);

                // A failover alone causes few duplicates, so some replies count as lost.
                if (number % 50 == 0)
                {
                    await AppendAsync(connection.GetDatabase(), number);
                }
            }
        }
    }

    private async Task AppendAsync(IDatabase database, int number)
    {
        try
        {
            var replicas = _runningReplicas;
            await database.StreamAddAsync(Key, [new("event_id", number), new("effect_id", number)]);
            Assert.True((int)await database.ExecuteAsync("WAIT", replicas, 2000) >= replicas);
        }
        catch
        {
            Interlocked.Increment(ref _errors);
            throw;
        }
    }
}
