using AspireRedis.Coordination;
using static AspireRedis.Benchmarks.Growth.Workload;

namespace AspireRedis.Benchmarks.Growth.Workloads;

internal static class LockWorkloads
{
    public static Workload[] All { get; } =
    [
        .. Constant("locks.acquire", 90, "held locks", AcquireAsync, Library),
        .. Linear("locks.waiters", 35, "waiters", WaitForLockAsync, Library),
        .. Linear("locks.semaphore", 35, "waiters", WaitForPermitAsync, Library),
        .. Linear("locks.permits", 35, "holders", HoldPermitsAsync, Library),
        .. Linear("locks.readers", 35, "readers", ShareAsync, Library),
        .. Linear("locks.list", 18, "held locks", ListAsync, Via.Page),
    ];

    /// <summary>Holds as many leases as the size of the scene while some work runs.</summary>
    private static async Task WhileHeldAsync(Scene scene, ILeaseProvider provider, Func<int, string> resourceOf, Func<Task> work)
    {
        var leases = await Task.WhenAll(Enumerable.Range(0, scene.Size).Select(number => provider.AcquireAsync(resourceOf(number))));
        await work();
        await Task.WhenAll(leases.Select(lease => lease.DisposeAsync().AsTask()));
    }

    private static async Task UseAsync(ILeaseProvider provider)
    {
        await using var lease = await provider.AcquireAsync("printer");

        // Without this, nobody would have to wait in memory.
        await Task.Yield();
    }

    private static async Task AcquireAsync(Scene scene)
    {
        await scene.StartAsync();
        var locks = scene.Get<ILeaseProvider>();
        await WhileHeldAsync(scene, locks, number => $"seat:{number}", () => scene.Meter.RepeatAsync(() => UseAsync(locks)));
    }

    private static async Task WaitForLockAsync(Scene scene)
    {
        await scene.StartAsync();
        await MeasureWaitersAsync(scene, scene.Get<ILeaseProvider>());
    }

    private static async Task WaitForPermitAsync(Scene scene)
    {
        await scene.StartAsync();
        await MeasureWaitersAsync(scene, scene.Get<ISemaphoreProvider>().WithPermits(3));
    }

    private static Task MeasureWaitersAsync(Scene scene, ILeaseProvider provider)
        => scene.Meter.RepeatAsync(() => Task.WhenAll(Enumerable.Range(0, scene.Size).Select(_ => UseAsync(provider))));

    private static async Task HoldPermitsAsync(Scene scene)
    {
        await scene.StartAsync();
        var semaphore = scene.Get<ISemaphoreProvider>().WithPermits(scene.Size);
        await scene.Meter.RepeatAsync(() => WhileHeldAsync(scene, semaphore, _ => "exports", () => Task.CompletedTask));
    }

    private static async Task ShareAsync(Scene scene)
    {
        await scene.StartAsync();
        var readers = scene.Get<ISharedLeaseProvider>().Shared;
        await scene.Meter.RepeatAsync(() => WhileHeldAsync(scene, readers, _ => "catalog", () => Task.CompletedTask));
    }

    private static async Task ListAsync(Scene scene)
    {
        await scene.StartAsync();
        await WhileHeldAsync(scene, scene.Get<ILeaseProvider>(), number => $"seat:{number}", () => scene.MeasurePageAsync("locks"));
    }
}
