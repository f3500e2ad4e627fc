using AspireRedis.Coordination;
using Microsoft.Extensions.DependencyInjection;

// A lease on several independent servers. A majority of the servers must grant it, so a minority may be down.
// Run: dotnet run --project samples/Redlock host1:6379,host2:6379,host3:6379
// The servers must have no replicas. A single server works for a first try, but then its failure loses the lease.

var nodes = args.FirstOrDefault()
    ?? Environment.GetEnvironmentVariable("ConnectionStrings__redis")
    ?? "localhost:6379";
var ttl = TimeSpan.FromSeconds(2);

var services = new ServiceCollection();
services.AddRedlock("locks", options =>
{
    options.Nodes.Add(nodes);

    // A server that has restarted may have lost its leases. It therefore grants none until this time has passed.
    options.MaxTtl = ttl;
});
await using var provider = services.BuildServiceProvider();
var redlock = provider.GetRequiredKeyedService<ILeaseProvider>("locks");

try
{
    await using var lease = await redlock.AcquireAsync("sample:nightly-report", new LeaseOptions { Ttl = ttl });
    Console.WriteLine($"Acquired {lease.Resource}, fencing token {lease.FencingToken}.");
    return 0;
}
catch (NoQuorumException e)
{
    Console.WriteLine(e.Message);
    return 1;
}
