using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace AspireRedis.Puppet.Counting;

/// <summary>A record that only one process increments.</summary>
[RedisName("counter")]
public sealed record Counter(long Value);

/// <summary>An instance of an application that stores counters. Safe for concurrent use.</summary>
public sealed class Counters(IHost host) : IAsyncDisposable
{
    private readonly IRedisStore _store = host.Services.GetRequiredService<IRedisStore>();

    public static async Task<Counters> StartAsync(string connectionString, int partitions, Durability durability)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Configuration["ConnectionStrings:redis"] = connectionString;

        // Some runs measure what is lost on servers without fsync.
        builder.Services.Configure<ServerHealthOptions>(health => health.RequireAppendOnlyFile = false);
        builder.Services.AddRedisCoordinationCore()
            .Configure(options => options.ApplicationName = "Puppet")
            .Configure(options => options.Durability = durability)
            .Partition(PartitionsOf(partitions))
            .Record<Counter>();
        var host = builder.Build();
        await host.StartAsync();
        return new Counters(host);
    }

    /// <summary>Returns the ids of a process's counters, one in each partition.</summary>
    public static string[] IdsOf(string process, int partitions)
    {
        var ids = Enumerable.Range(0, int.MaxValue).Select(key => $"{key}/{process}");
        return [.. ids.DistinctBy(PartitionsOf(partitions).NumberOf).Take(partitions)];
    }

    /// <summary>Stores the value after the last acknowledged one, and returns it.</summary>
    /// <returns>The new value or, if the counter has gone back, its stored value.</returns>
    public Task<long> IncrementAsync(string id, long acknowledged) => _store.TransactAsync(async tx =>
    {
        var counter = await tx.GetAsync<Counter>(id) ?? new Counter(0);
        if (counter.Value < acknowledged)
        {
            // Writes nothing, because writes without an acknowledgement could make up for the loss and hide it.
            return counter.Value;
        }

        tx.Set(id, new Counter(acknowledged + 1));
        return acknowledged + 1;
    });

    public async Task<long> ReadAsync(string id)
    {
        var counter = await _store.GetAsync<Counter>(id);
        return counter?.Value ?? 0;
    }

    public async ValueTask DisposeAsync()
    {
        await host.StopAsync();
        await ((IAsyncDisposable)host).DisposeAsync();
    }

    private static Partitions PartitionsOf(int count) => new("counters", count);
}
