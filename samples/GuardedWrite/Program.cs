using AspireRedis.Coordination;

// A process may be paused for so long that its lease expires before it writes. Redis then rejects the write by its fencing token.
// Run: dotnet run --project samples/GuardedWrite [connection string]

var connectionString = args.FirstOrDefault() ?? Environment.GetEnvironmentVariable("ConnectionStrings__redis") ?? "localhost:6379";
await using var redis = await RedisDeployment.ConnectAsync(connectionString);
await using var leases = new RedisLeaseProvider(redis);

// set-stock.lua is an embedded resource: <EmbeddedResource Include="**/*.lua" /> in the project file.
var setStock = RedisScript.Load<Program>("set-stock");

// Simulates a process that is paused until its lease has expired.
await using var late = await leases.AcquireAsync("sample:lock:chair", new LeaseOptions { Ttl = TimeSpan.FromMilliseconds(500), AutoRenew = false });
await Task.Delay(Timeout.Infinite, late.LostToken).ContinueWith(_ => Console.WriteLine("The first lease is lost."), TaskScheduler.Default);

await using var lease = await leases.AcquireAsync("sample:lock:chair");
Console.WriteLine($"The holder writes 5: {await WriteAsync(lease, 5)}.");
Console.WriteLine($"The late one writes 9: {await WriteAsync(late, 9)}.");
Console.WriteLine($"In stock: {await redis.Database.HashGetAsync("sample:item:chair", "stock")}.");
await redis.Database.KeyDeleteAsync("sample:item:chair");

async Task<string> WriteAsync(ILease holder, int stock)
    => (bool)await redis.EvaluateAsync(setStock, ["sample:item:chair"], [holder.FencingToken, stock]) ? "accepted" : "refused";
