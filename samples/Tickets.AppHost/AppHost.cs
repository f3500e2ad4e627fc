var builder = DistributedApplication.CreateBuilder(args);

var redis = builder.AddRedisSentinel("redis")
    .WithReplicas(2)
    .WithSentinels(3)
    .WithPassword();

builder.AddDotnetProject("tickets", "../Tickets/Tickets.csproj")
    .WithReference(redis)
    .WaitFor(redis);

builder.Build().Run();
