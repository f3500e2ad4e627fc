using AspireRedis.Harness;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace AspireRedis.Coordination.Tests.Queue.Consuming;

/// <summary>Tests the higher concurrency of groups whose handlers change only Redis.</summary>
public sealed class DefaultConcurrencyTests(RedisFixture servers) : TestHosts, IClassFixture<RedisFixture>
{
    private const string Group = "bank";

    private readonly LogLines _log = new();
    private readonly TaskCompletionSource _mayEnd = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly Dictionary<string, string?> _settings = [];
    private int _running;

    public override async ValueTask InitializeAsync() => await servers.FlushAsync();

    [Theory]
    [InlineData("transactional", null, null, 64, 2)]
    [InlineData("transactional", 8, null, 8, 2)]
    [InlineData("transactional", 64, null, 64, 16)]
    [InlineData("transactional", null, "MaxConcurrency=8", 8, 2)]
    [InlineData("transactional", null, "BatchSize=50", 64, 2)]
    [InlineData("with a give-up handler", null, null, 8, 2)]
    [InlineData("beside another handler", null, null, 8, 2)]
    public async Task Only_a_group_that_changes_nothing_but_Redis_runs_64_handlers_unless_it_is_configured(
        string kind, int? inCode, string? setting, int ofGroup, int ofKey)
    {
        if (setting?.Split('=') is [var key, var value])
        {
            _settings[$"Consumer:{Group}:{key}"] = value;
        }

        ConsumerGroupOptions options = null!;
        await StartAsync(redis =>
        {
            AddHandlers(redis, kind);
            redis.ConfigureGroup(Group, group =>
            {
                options = group;
                if (inCode is { } count)
                {
                    group.MaxConcurrency = count;
                }
            });
        });

        await PublishAsync(count: 100, accounts: 100);

        await Eventually.TrueAsync(() => Volatile.Read(ref _running) == ofGroup, $"{ofGroup} handlers run");
        _mayEnd.SetResult();
        Assert.Equal((ofGroup, ofKey), (options.MaxConcurrency, options.KeyConcurrency));
    }

    [Fact]
    public async Task Hot_record_on_four_instances_causes_no_failure_and_stops_under_load_repeat_no_effect()
    {
        const int Count = 3000;
        _mayEnd.SetResult();
        await StartAsync();
        await PublishAsync(Count, accounts: 1);
        var instances = await Task.WhenAll(Enumerable.Range(0, 4).Select(_ => StartAsync(redis => AddHandlers(redis, "transactional"))));

        await Eventually.TrueAsync(async () => await BalanceAsync("0") >= Count / 3, "a third of the events is handled");
        await Task.WhenAll(instances.Skip(1).Select(instance => instance.StopAsync()));

        var groups = Get<IConsumerGroups>();
        await Eventually.TrueAsync(async () => await groups.DescribeAsync(Stream, Group) is { Lag: 0, Pending: 0 }, "the group is idle");
        Assert.Equal(Count, await BalanceAsync("0"));
        Assert.DoesNotContain(_log.Lines, line => line.Level >= LogLevel.Warning && line.Exception is not null);
    }

    protected override void Connect(HostApplicationBuilder builder)
    {
        builder.Logging.AddProvider(_log);
        builder.Configuration["ConnectionStrings:redis"] = servers.ConnectionString;
        foreach (var (key, value) in _settings)
        {
            builder.Configuration[key] = value;
        }
    }

    private static void AddHandlers(RedisCoordinationBuilder redis, string kind)
    {
        if (kind == "with a give-up handler")
        {
            redis.AddHandler<Credited, Refunding>(Group);
            return;
        }

        redis.AddHandler<Credited, Crediting>(Group);
        if (kind == "beside another handler")
        {
            redis.AddHandler<Audited, Mailing>(Group);
        }
    }

    private async Task PublishAsync(int count, int accounts)
    {
        foreach (var numbers in Enumerable.Range(0, count).Chunk(500))
        {
            await Store.WriteAsync(tx => Array.ForEach(numbers, number => tx.Publish(new Credited($"{number % accounts}"))));
        }
    }

    public class Crediting(TestHosts test) : ITransactionalHandler<Credited>
    {
        public async Task HandleAsync(Credited message, IRedisTransaction tx, EventContext context)
        {
            var own = (DefaultConcurrencyTests)test;
            Interlocked.Increment(ref own._running);
            await own._mayEnd.Task;
            await CreditAsync(tx, message.AccountId);
        }
    }

    public sealed class Refunding(TestHosts test) : Crediting(test), IGiveUpHandler<Credited>
    {
        public Task HandleGiveUpAsync(Credited message, EventContext context, string reason, CancellationToken cancellationToken)
            => Task.CompletedTask;
    }

    public sealed class Mailing : IEventHandler<Audited>
    {
        public Task HandleAsync(Audited message, EventContext context, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
