using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;

// A semaphore: at most two holders at a time across all processes. Run: dotnet run --project samples/Semaphore [connection string]

var connectionString = args.FirstOrDefault() ?? Environment.GetEnvironmentVariable("ConnectionStrings__redis") ?? "localhost:6379";
await using var redis = await RedisDeployment.ConnectAsync(connectionString);
await using var services = new ServiceCollection().AddSingleton(redis).AddRedisCoordinationCore().Services.BuildServiceProvider();
var supplier = services.GetRequiredService<ISemaphoreProvider>().WithPermits(2);

int running = 0, most = 0;
await Task.WhenAll(Enumerable.Range(1, 6).Select(async caller =>
{
    // Waiters get permits in FIFO order.
    await using var permit = await supplier.AcquireAsync("sample:supplier");
    var now = Interlocked.Increment(ref running);
    InterlockedMax(ref most, now);
    Console.WriteLine($"Caller {caller} has permit {permit.Permit}.");
    await Task.Delay(100, permit.LostToken);
    Interlocked.Decrement(ref running);
}));
Console.WriteLine($"At most {most} at a time.");

static void InterlockedMax(ref int target, int value)
{
    for (var seen = Volatile.Read(ref target); seen < value; seen = Volatile.Read(ref target))
    {
        Interlocked.CompareExchange(ref target, value, seen);
    }
}
