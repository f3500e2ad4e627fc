using System.Diagnostics;
using System.Globalization;
using AspireRedis.Coordination;
using AspireRedis.Harness;
using AspireRedis.Hosting;
using AspireRedis.LocalServers;
using AspireRedis.Topology;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Benchmarks.Transactions;

/// <summary>Runs chains on Redis, with the callers and the handler in this process. Each commit waits for all replicas.</summary>
internal sealed class RedisChain(LocalRedis redis, IHost host) : IAsyncDisposable
{
    private const string Stream = "events:counted";
    private const string Group = "totals";

    private static readonly TimeSpan s_bound = TimeSpan.FromMinutes(1);

    private readonly IRedisStore _store = host.Services.GetRequiredService<IRedisStore>();
    private readonly IConsumerGroups _groups = host.Services.GetRequiredService<IConsumerGroups>();
    private long _chains;

    private static IEnumerable<string[]> IdChunks
        => Enumerable.Range(0, TransactionsSuite.Records).Select(id => id.ToString(CultureInfo.InvariantCulture)).Chunk(500);

    public static async Task<RedisChain> StartAsync(int replicas)
    {
        var topology = RedisTopology.Create(new RedisTopologyOptions { Replicas = replicas, Sentinels = 0 });
        var redis = await LocalRedis.StartAsync(topology);
        var builder = Disk.CreateHostBuilder();
        builder.Configuration["ConnectionStrings:redis"] = topology.ConnectionString;
        builder.Services.Configure<DurableWriterOptions>(options => options.Replicas = Math.Max(1, replicas));
        builder.Services.AddRedisCoordinationCore().NamedAfterHost()
            .Configure(options => options.Durability = replicas == 0 ? Durability.Memory : Durability.Replica)
            .AddBatchHandler<Counted, TotalHandler>(Group);
        var chain = new RedisChain(redis, builder.Build());
        await chain.PrepareAsync();
        return chain;
    }

    /// <summary>Runs a round, and returns the chains per second.</summary>
    public async Task<double> MeasureAsync(TimeSpan length)
    {
        var clock = Stopwatch.StartNew();
        var calls = await Round.RunAsync(
            TransactionsSuite.Callers, length, _ => CountAsync(TransactionsSuite.Any(TransactionsSuite.Records)));
        using var deadline = new CancellationTokenSource(s_bound);
        while (await _groups.DescribeAsync(Stream, Group, deadline.Token) is not { Lag: 0, Pending: 0 })
        {
            await Task.Delay(10, deadline.Token);
        }
        _chains += calls.Count;
        return calls.Count / clock.Elapsed.TotalSeconds;
    }

    /// <summary>Checks that the handler has counted each chain once.</summary>
    public async Task VerifyAsync()
    {
        var sum = 0L;
        foreach (var ids in IdChunks)
        {
            var totals = await Task.WhenAll(ids.Select(id => _store.GetAsync<Total>(id)));
            sum += totals.Sum(total => total!.Value);
        }
        if (sum != _chains)
        {
            throw new InvalidOperationException($"The handler has counted {sum} of {_chains} chains.");
        }
    }

    public async ValueTask DisposeAsync()
    {
        await host.StopAsync();
        await ((IAsyncDisposable)host).DisposeAsync();
        await redis.DisposeAsync();
    }

    private async Task PrepareAsync()
    {
        await host.StartAsync();
        foreach (var ids in IdChunks)
        {
            await _store.WriteAsync(tx =>
            {
                foreach (var id in ids)
                {
                    tx.Set(id, new Counter(0));
                    tx.Set(id, new Total(0));
                }
            });
        }
    }

    private Task CountAsync(string id) => _store.TransactAsync(async tx =>
    {
        var counter = await tx.GetAsync<Counter>(id);
        var value = counter!.Value + 1;
        tx.Set(id, new Counter(value));
        tx.Publish(new Counted(id, value));
    });

    [RedisName("total")]
    private sealed record Total(long Value);

    private sealed class TotalHandler : IBatchHandler<Counted>
    {
        public Task HandleAsync(EventBatch<Counted> batch, CancellationToken cancellationToken) => batch.CommitAsync(
            tx => Task.WhenAll(batch.Events.CountBy(counted => counted.Message.Id).Select(count => AddAsync(tx, count.Key, count.Value))),
            cancellationToken);

        private static async Task AddAsync(IRedisTransaction tx, string id, int count)
        {
            var total = await tx.GetAsync<Total>(id);
            tx.Set(id, new Total(total!.Value + count));
        }
    }
}
