using AspireRedis.Coordination;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using static AspireRedis.Benchmarks.Growth.Workload;

namespace AspireRedis.Benchmarks.Growth.Workloads;

/// <summary>Idempotent requests. They also use HTTP if the backend is in memory.</summary>
internal static class RequestWorkloads
{
    public static Workload[] All { get; } =
    [
        .. Linear("requests.new", 55, "requests", SendNewAsync, Via.Http, Via.Memory),
        .. Constant("requests.repeat", 55, "stored keys", RepeatAsync, Via.Http, Via.Memory),
        .. Linear("requests.large", 350, "lines", SendLargeAsync, Via.Http, Via.Memory),
    ];

    private static Task StartAsync(Scene scene)
        => scene.StartAsync(map: app => app.MapPost("/orders", PlaceAsync).RequireIdempotencyKey());

    private static async Task<IResult> PlaceAsync(Order order, IIdempotentRequest request) => await request.CommitAsync(tx =>
    {
        tx.Set(request.Id, order);
        return Task.FromResult(TypedResults.Ok(order));
    });

    private static Task<string> SendAsync(Scene scene, Guid key, int lines = 1)
        => scene.SendAsync("/orders", new Order([.. Enumerable.Repeat("A sofa with three seats", lines)]), $"{key}");

    private static Task SendManyAsync(Scene scene) => Scene.EachAsync(scene.Size, _ => SendAsync(scene, Guid.NewGuid()));

    private static async Task SendNewAsync(Scene scene)
    {
        await StartAsync(scene);
        await scene.Meter.RepeatAsync(() => SendManyAsync(scene));
    }

    private static async Task RepeatAsync(Scene scene)
    {
        await StartAsync(scene);
        await SendManyAsync(scene);
        var key = Guid.NewGuid();
        await scene.Meter.RepeatAsync(() => SendAsync(scene, key));
    }

    private static async Task SendLargeAsync(Scene scene)
    {
        await StartAsync(scene);
        await scene.Meter.RepeatAsync(() => SendAsync(scene, Guid.NewGuid(), scene.Size));
    }

    [RedisName("order")]
    private sealed record Order(IReadOnlyList<string> Lines);
}
