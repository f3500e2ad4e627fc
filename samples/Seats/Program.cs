using AspireRedis.Client;
using AspireRedis.Coordination;

var builder = WebApplication.CreateBuilder(args);
builder.AddRedisCoordination();   // Reads ConnectionStrings:redis.
var app = builder.Build();

// EvaluateAsync waits for the lock, and then runs the script. If the lock is free, this takes one round trip to Redis.
var sell = RedisScript.FromText("sell", "return redis.call('SETNX', KEYS[1], ARGV[1])");
app.MapPost("/buy", async (IRedisCommands redis, string buyer)
    => (bool)await redis.EvaluateAsync(sell, ["sofa:buyer"], [buyer], new() { Locks = ["lock:sofa"] }) ? "The sofa is yours." : "Sold out.");

// For longer work, acquire a lease: a lock that renews itself, and expires if your process dies.
app.MapPost("/inspect", async (ILeaseProvider locks) =>
{
    await using var lease = await locks.AcquireAsync("lock:sofa");
    await Task.Delay(5000, lease.LostToken);   // Your work goes here. If the lock is lost, this token is cancelled.
});

app.Run();
