var builder = DistributedApplication.CreateBuilder(args);
builder.PrintStartErrors().PrintAddresses();

var redis = builder.AddRedisSentinel("redis")
    .WithReplicas(2)
    .WithSentinels(3);

builder.AddDotnetProject("tickets", "../Tickets/Tickets.csproj")
    .WithReference(redis)
    .WaitFor(redis);

builder.Build().Run();
