using Microsoft.Extensions.Hosting;

namespace AspireRedis.Coordination.Tests.Features.Releases.Support;

[RedisName("seat")]
public sealed record CinemaSeat(string Owner = "cinema");

[RedisName("seat")]
public sealed record AirlineSeat(string Owner = "airline");

[RedisName("meal")]
public sealed record CinemaMeal(string Owner = "cinema");

[RedisName("meal")]
public sealed record AirlineMeal(string Owner = "airline");

/// <summary>Starts a cinema and an airline, whose records have the same names and partitions, but another meaning.</summary>
public abstract class SeatHosts : ReleaseHosts
{
    protected static Partitions Rows { get; } = new("rows", 8);

    /// <summary>Returns an id in a partition.</summary>
    protected static string IdIn(int partition)
        => Enumerable.Range(0, 1000).Select(number => $"s{number}").First(id => Rows.NumberOf(id) == partition);

    protected static Task WriteAsync<T>(IHost host, int partition, T record)
        where T : class
        => host.Store().WriteAsync(tx => tx.Set(IdIn(partition), record));

    protected static async Task AssertRefusedAsync(Task writing)
    {
        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => writing);
        Assert.Matches(@"same data\? Then add redis\.Shares.*another \[RedisName\]", refusal.Message);
    }

    /// <summary>Asserts that the cinema may write seats in each partition, and the airline in none.</summary>
    protected static async Task AssertCinemaOwnsSeatsAsync(IHost cinema, IHost airline)
    {
        for (var partition = 0; partition < Rows.Count; partition++)
        {
            await AssertRefusedAsync(WriteAsync(airline, partition, new AirlineSeat()));
            await WriteAsync(cinema, partition, new CinemaSeat());
        }
    }

    protected Task<IHost> StartCinemaAsync(Action<RedisCoordinationBuilder>? configure = null)
    {
        Service = "Cinema";
        return DeployAsync(1, redis =>
        {
            redis.Partition(Rows).Record<CinemaSeat>().Record<CinemaMeal>();
            configure?.Invoke(redis);
        });
    }

    protected Task<IHost> StartAirlineAsync()
    {
        Service = "Airline";
        return DeployAsync(1, redis => redis.Partition(Rows).Record<AirlineSeat>().Record<AirlineMeal>());
    }
}
