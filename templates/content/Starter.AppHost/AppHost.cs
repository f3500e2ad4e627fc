var builder = DistributedApplication.CreateBuilder(args);

// For replicas and failover, call AddRedisSentinel or AddRedisCluster instead. The service stays the same.
var redis = builder.AddRedisServer("redis");

builder.AddDotnetProject("api", "../Starter.Api/Starter.Api.csproj")
    .WithReference(redis)
    .WaitFor(redis)
    .WithHttpHealthCheck("/health")
    .WithOperatorPage();

builder.Build().Run();
