using System.Collections.Concurrent;
using System.Diagnostics;
using System.Threading.RateLimiting;
using AspireRedis.Harness;
using AspireRedis.Puppet.Jobs;

namespace AspireRedis.Coordination.Tests.Support;

/// <summary>Runs callers on several connections that acquire as many permits as possible, and records the time of each permit.</summary>
internal sealed class Crowd
{
    private const int Callers = 50;

    private readonly ConcurrentQueue<Permit> _permits = new();

    /// <summary>Gets the permits in the order in which they were requested.</summary>
    public List<Permit> Permits => [.. _permits.OrderBy(p => p.Asked)];

    public int Refused { get; private set; }

    /// <summary>Gets the time from the first request to the last response.</summary>
    public TimeSpan Took { get; private set; }

    /// <summary>Runs the callers. The clients' wall clocks differ by several minutes, which must not affect the result.</summary>
    public static async Task<Crowd> RunAsync(string connectionString, RedisRateLimit limit, TimeSpan time, int weight = 1)
    {
        var crowd = new Crowd();
        var clients = await Task.WhenAll(Enumerable.Range(-1, 3).Select(
            i => TestClient.ConnectAsync(connectionString, new SkewedClock(TimeSpan.FromMinutes(i)))));
        var limiters = clients.Select(c => c.Limiters.Create(limit.Patient(), "crowd")).ToList();
        var refused = 0;
        var running = Stopwatch.StartNew();
        var clock = new WallClock();
        await Task.WhenAll(Enumerable.Range(0, Callers).Select(i => Task.Run(async () =>
        {
            while (running.Elapsed < time)
            {
                var asked = clock.Elapsed;
                using var lease = await limiters[i % limiters.Count].AcquireAsync(weight);
                Assert.True(lease.TryGetMetadata(RateLimitMetadata.Status, out var status));
                Assert.Equal(RateLimitSource.Redis, status!.Source);
                if (lease.IsAcquired)
                {
                    crowd._permits.Enqueue(new Permit(asked, clock.Elapsed));
                }
                else
                {
                    Interlocked.Increment(ref refused);
                    Assert.True(lease.TryGetMetadata(MetadataName.RetryAfter, out var after));
                    Assert.InRange(after, TimeSpan.Zero, TimeSpan.FromMinutes(1));
                }
            }
        }))).WaitAsync(TimeSpan.FromSeconds(60));
        (crowd.Refused, crowd.Took) = (refused, clock.Elapsed);
        foreach (var client in clients)
        {
            await client.Limiters.DisposeAsync();
            await client.DisposeAsync();
        }
        return crowd;
    }

    /// <summary>
    /// Returns the maximum number of permits in any period of the given length. Counts only permits that were both requested and granted
    /// within the period.
    /// </summary>
    public int MostWithin(TimeSpan window)
    {
        var all = Permits;
        return all.Max(first => all.Count(p => p.Asked >= first.Asked && p.Answered <= first.Asked + window));
    }

    internal readonly record struct Permit(TimeSpan Asked, TimeSpan Answered);
}
