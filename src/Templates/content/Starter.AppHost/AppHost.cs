var builder = DistributedApplication.CreateBuilder(args);
builder.PrintStartErrors().PrintAddresses();

// For replicas and failover, call AddRedisSentinel or AddRedisCluster instead. The services stay the same.
var redis = builder.AddRedisServer("redis");

// The data survives a restart. Tests turn this off, so that they start with an empty server.
if (builder.Configuration["KeepData"] != "false")
{
    redis.WithDataVolume();
}

builder.AddDotnetProject("api", "../Starter.Api/Starter.Api.csproj")
    .WithReference(redis)
    .WaitFor(redis)
    .WithHttpHealthCheck("/health")
    .WithUrlForEndpoint("http", url => url.Url = "/health")
    .WithOperatorPage();

builder.AddDotnetProject("worker", "../Starter.Worker/Starter.Worker.csproj")
    .WithReference(redis)
    .WaitFor(redis)
    .WithHttpEndpoint()
    .WithHttpHealthCheck("/health")
    .WithUrlForEndpoint("http", url => url.Url = "/health");

builder.Build().Run();
