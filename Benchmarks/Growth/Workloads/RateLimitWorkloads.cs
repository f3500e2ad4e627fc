using System.Threading.RateLimiting;
using AspireRedis.Coordination;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.RateLimiting;
using Microsoft.Extensions.DependencyInjection;
using static AspireRedis.Benchmarks.Growth.Workload;

namespace AspireRedis.Benchmarks.Growth.Workloads;

internal static class RateLimitWorkloads
{
    private static readonly TimeSpan s_day = TimeSpan.FromDays(1);

    public static Workload[] All { get; } =
    [
        .. Linear("rate-limits.callers", 120, "callers", LimitCallersAsync, Via.Redis, Via.Memory, Via.Http),
        .. Linear("rate-limits.window", 120, "permits", FillWindowAsync, Library),
        .. Linear("rate-limits.concurrency", 60, "permits", HoldPermitsAsync, Library),
    ];

    private static async Task LimitCallersAsync(Scene scene)
    {
        var limit = new TokenBucketLimit { Policy = "calls", TokenLimit = 1_000_000, TokensPerPeriod = 1000, ReplenishmentPeriod = s_day };
        if (scene.Via == Via.Http)
        {
            await StartLimitedAsync(scene, limit);
            await scene.Meter.RepeatAsync(() => Scene.EachAsync(scene.Size, number => scene.SendAsync($"/callers/{number}")));
            return;
        }

        await scene.StartAsync();
        await using var limiter = scene.Get<IRateLimiters>().CreatePartitioned<int>(limit, number => $"{number}");
        await scene.Meter.RepeatAsync(() => Scene.EachAsync(scene.Size, async number =>
        {
            using var permit = await limiter.AcquireAsync(number);
            Scene.Check(permit.IsAcquired);
        }));
    }

    private static Task StartLimitedAsync(Scene scene, RedisRateLimit limit)
    {
        return scene.StartAsync(AddLimiter, app =>
        {
            app.UseRateLimiter();
            app.MapGet("/callers/{id}", (string id) => id);
        });

        void AddLimiter(RedisCoordinationBuilder redis) => redis.Services
            .AddRateLimiter(_ => { })
            .AddOptions<RateLimiterOptions>()
            .Configure<IRateLimiters>((options, limiters) =>
                options.GlobalLimiter = limiters.CreatePartitioned<HttpContext>(limit, http => http.Request.Path));
    }

    private static async Task FillWindowAsync(Scene scene)
    {
        await scene.StartAsync();
        var limit = new SlidingWindowLimit { Policy = "window", PermitLimit = scene.Size, Window = s_day };
        await scene.Meter.RepeatAsync(() => TakeAllAsync(scene, limit));
    }

    private static async Task HoldPermitsAsync(Scene scene)
    {
        await scene.StartAsync();
        var limit = new ConcurrencyLimit { Policy = "concurrency", PermitLimit = scene.Size };
        await scene.Meter.RepeatAsync(() => TakeAllAsync(scene, limit));
    }

    /// <summary>Takes all permits of a new caller one by one, and then releases them.</summary>
    private static async Task TakeAllAsync(Scene scene, RedisRateLimit limit)
    {
        await using var limiter = scene.Get<IRateLimiters>().Create(limit, $"{Guid.NewGuid():N}");
        List<RateLimitLease> permits = [];
        for (var i = 0; i < scene.Size; i++)
        {
            permits.Add(await limiter.AcquireAsync());
        }

        Scene.Check(permits.TrueForAll(permit => permit.IsAcquired));
        permits.ForEach(permit => permit.Dispose());
    }
}
